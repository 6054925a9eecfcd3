internal import MarbleQuery

/// Recognizes the functions of a time column whose comparisons a scan turns into ranges of that column.
///
/// They are those of `Native/duckdb-scans/time_functions.hpp`. Only the cost of a refresh depends on the answer.
enum TimeBucket {
    /// A word of an expression, or what a pair of parentheses evaluates to.
    private enum Term: Equatable {
        /// In lower case, and without quotes.
        case name(String)
        case symbol(Unicode.Scalar)
        case constant
        case constantTime
        /// The column, or a function of it that a scan follows.
        case range
    }

    /// Whether an expression computes a time from another in any way.
    ///
    /// - Parameter expression: reads one column, and has the type of `result`.
    static func isDerived(_ expression: String, result: Column, in plan: ViewPlan) -> Bool {
        !expression.isColumn && plan.isTime(result) && expression.columns.allSatisfy(plan.isTime)
    }

    /// - Parameter expression: has the type of `result`, and parentheses around each operation, as DuckDB writes it.
    static func isRange(_ expression: String, result: Column, in plan: ViewPlan) -> Bool {
        guard !expression.isColumn, plan.isTime(result) else { return false }
        let bytes = Array("(\(expression))".utf8)
        var lexer = SQLLexer(bytes, dialect: .statement)
        var terms: [Term] = []
        while let lexeme = lexer.next() {
            let own = bytes[lexeme.range]
            switch lexeme.kind {
            case .word, .quotedName:
                let word = String(
                    decoding: lexeme.kind == .word ? own : own.dropFirst().dropLast(), as: UTF8.self
                )
                if word.isColumn, !plan.isTime(word) || terms.contains(.range) { return false }
                terms.append(word.isColumn ? .range : .name(word.lowercased()))
            case .symbol where own.first == UInt8(ascii: ")"):
                guard close(&terms) else { return false }
            case .symbol: terms.append(.symbol(Unicode.Scalar(own[own.startIndex])))
            default: terms.append(.constant)
            }
        }
        return terms == [.range]
    }

    /// Replaces the innermost open call or operation with its result. Returns false if a scan can't follow it.
    private static func close(_ terms: inout [Term]) -> Bool {
        guard let open = terms.lastIndex(of: .symbol("(")) else { return false }
        var (start, function) = (open, "")
        if case .name(let name) = terms[..<open].last { (start, function) = (open - 1, name) }
        while start >= 2, terms[start - 1] == .symbol(".") { start -= 2 }
        guard let result = result(of: function, terms[(open + 1)...]) else { return false }
        terms.replaceSubrange(start..., with: [result])
        return true
    }

    /// - Parameter function: empty for an operation.
    private static func result(of function: String, _ inner: ArraySlice<Term>) -> Term? {
        let isTimeCast = (function == "cast" || function == "try_cast") && castsToTime(inner)
        guard inner.contains(.range) else {
            // A type can have a precision.
            if isTimeType(function) { return .name(function) }
            return isTimeCast ? .constantTime : .constant
        }
        let isFollowed =
            switch function {
            case "":
                inner.count == 1 || inner.starts(with: [.range, .symbol("+")])
                    || inner.reversed().starts(with: [.range, .symbol("+")])
                    || inner.starts(with: [.range, .symbol("-")]) && inner.last != .constantTime
            case "date_add": inner.first == .range
            case "time_bucket", "date_bin", "date_trunc", "datetrunc", "timezone":
                inner.split(separator: .symbol(",")).dropFirst().first?.last == .range
            default: isTimeCast && inner.starts(with: [.range, .name("as")])
            }
        return isFollowed ? .range : nil
    }

    private static func castsToTime(_ inner: ArraySlice<Term>) -> Bool {
        guard let keyword = inner.lastIndex(of: .name("as")),
            case .name(let type) = inner[(keyword + 1)...].first
        else { return false }
        return isTimeType(type)
    }

    private static func isTimeType(_ name: String) -> Bool {
        name == "date" || name == "datetime" || name.hasPrefix("timestamp")
    }
}
