/// Finds the expressions from which PostgreSQL would infer a parameter's type, where DuckDB infers none.
package struct ParameterContext {
    private let sites: ParameterSites
    private let site: ParameterSite

    package init(of index: Int, in sites: ParameterSites) {
        (self.sites, site) = (sites, sites.all[index])
    }

    private var text: SQLTokens { sites.text }
    private var before: Int { site.tokens.lowerBound - 1 }
    private var after: Int { site.tokens.upperBound }

    /// The whole other operand, such as `a * b` in `a * b + $1`.
    package var operand: String? {
        guard var range = site.operand else { return nil }
        guard site.isArithmetic else { return sites.expression(range) }
        if range.lowerBound < after {
            while sites.isSymbol(range.lowerBound - 1, in: site.role == .term ? "+-*/%" : "*/%"),
                let more = sites.operand(endingAt: range.lowerBound - 2)
            {
                range = more.lowerBound..<range.upperBound
            }
        } else {
            while sites.isSymbol(range.upperBound, in: site.role == .term ? ":*/%" : ":"),
                let more = sites.operand(
                    startingAt: range.upperBound + (text.isSymbol(range.upperBound, ":") ? 2 : 1))
            {
                range = range.lowerBound..<more.upperBound
            }
        }
        return sites.expression(range)
    }

    /// The other operand of `||`.
    package var concatenated: String? {
        func isOperator(_ start: Int) -> Bool {
            text.isSymbol(start, "|") && text.isSymbol(start + 1, "|")
        }
        let range =
            isOperator(before - 1)
            ? sites.operand(endingAt: before - 2)
            : isOperator(after) ? sites.operand(startingAt: after + 2) : nil
        return range.map(sites.expression)
    }

    /// Its counterpart in `(a, b) > ($1, $2)` or `(a, b) IN (($1, $2), …)`.
    package var counterpart: String? {
        guard let opening = site.opening, sites.isSymbol(opening - 1, in: "<>=(,"),
            let position = items(after: opening).firstIndex(of: site.tokens)
        else { return nil }
        var end = opening - 1
        while text.isSymbol(end, ","), let previous = sites.openings[end - 1] { end = previous - 1 }
        if text.isSymbol(end, "("), text.isWord(end - 1, "IN") {
            end -= text.isWord(end - 2, "NOT") ? 3 : 2
        }
        while sites.isSymbol(end, in: "<>=!") { end -= 1 }
        guard let other = sites.openings[end], !sites.isName(other - 1) else { return nil }
        return items(after: other).dropFirst(position).first.map(sites.expression)
    }

    /// Whether it is cast, and then the argument of an `unnest` that may be a table function.
    package var isUnnested: Bool {
        let function = before - (text.isWord(before - 1, "CAST") ? 3 : 1)
        return site.role == .converted && text.isWord(function, "UNNEST")
            && !text.isWord(function - 1, "SELECT")
    }

    package var isCastToNumber: Bool {
        let type = after + (text.isSymbol(after, ":") ? 2 : 1)
        let last =
            text.isSymbol(type + 1, "(")
            ? text.closing(type + 1) ?? type : text.isWord(type + 1, "PRECISION") ? type + 1 : type
        return site.role == .converted && !text.isSymbol(last + 1, "[")
            && text.isWord(
                type, "SMALLINT", "INT", "INTEGER", "BIGINT",
                "INT2", "INT4", "INT8", "FLOAT", "FLOAT8", "DOUBLE", "DECIMAL", "NUMERIC")
    }

    private func items(after opening: Int) -> [Range<Int>] {
        text.closing(opening).map {
            text.items(opening + 1..<$0, depth: text.tokens[opening].depth + 1)
        } ?? []
    }
}
