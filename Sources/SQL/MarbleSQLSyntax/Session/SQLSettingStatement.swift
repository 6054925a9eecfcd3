/// A change of a setting that the SQL service itself keeps for a session, whichever protocol that has.
package enum SQLSessionChange: Sendable, Equatable {
    /// Sets the schemas that the session searches before `main`.
    case use([String])
    /// Sets the session's time zone to the value of an expression; nil for UTC.
    case setTimeZone(expression: String?)
    case setWaitForViews(Bool)
}

/// A statement that reads or changes the configuration parameters of a connection with PostgreSQL's protocol.
package enum SQLSettingStatement: Sendable, Equatable {
    /// The items of the value's list; nil for `DEFAULT`.
    case set(String, items: [String]?, isLocal: Bool)
    /// The name is nil for `ALL`.
    case reset(String?), show(String?)
    /// A `SELECT` of `set_config`, and of nothing else but `current_setting`.
    case select([Call])

    package struct Call: Sendable, Equatable {
        package let column: String
        package let isChange: Bool
        package let arguments: [Argument]
    }

    package enum Argument: Sendable, Equatable {
        case constant(String?)
        /// Numbered from 0.
        case parameter(Int)
    }

    var kind: StatementKind {
        switch self {
        case .set: .set
        case .reset: .reset
        case .show: .show
        case .select: .select
        }
    }

    /// Nil for any other `SELECT`.
    init?(select written: SQLTokens) {
        guard let first = written.dottedName(at: 1)?.parts.last,
            first.utf8.count >= "set_config".utf8.count,
            Self.argumentCounts[first.lowercased()] != nil, !written.isUnbalanced
        else { return nil }
        let tokens = PostgresSpellings.replacingEscapes(in: written)
        var calls: [Call] = []
        for item in tokens.items(1..<tokens.tokens.count) {
            guard let (parts, open) = tokens.dottedName(at: item.lowerBound),
                let function = parts.last?.lowercased(), tokens.isSymbol(open, "("),
                let close = tokens.closing(open)
            else { return nil }
            let ranges = tokens.outermostItems(in: open + 1..<close)
            let arguments = ranges.compactMap { Self.argument($0, in: tokens) }
            let alias = (close + 1..<item.upperBound).drop { tokens.isWord($0, "AS") }
            guard arguments.count == ranges.count, alias.count <= 1,
                ranges.count == Self.argumentCounts[function]
            else { return nil }
            calls.append(
                Call(
                    column: alias.first.flatMap(tokens.name) ?? function,
                    isChange: function == "set_config", arguments: arguments))
        }
        guard calls.contains(where: \.isChange) else { return nil }
        self = .select(calls)
    }

    private static let argumentCounts: [String: Int] = ["set_config": 3, "current_setting": 1]

    /// The value of a string, a name or a number; nil for anything else.
    static func constant(_ range: Range<Int>, in tokens: SQLTokens) -> String? {
        if let string = tokens.anyString(range) { return string }
        if range.count == 1 {
            return tokens.word(range.lowerBound)?.lowercased() ?? tokens.name(range.lowerBound)
        }
        return Double(tokens.text(range)) == nil ? nil : tokens.text(range)
    }

    private static func argument(_ range: Range<Int>, in tokens: SQLTokens) -> Argument? {
        let isCast =
            range.count > 3 && tokens.isSymbol(range.upperBound - 2, ":")
            && tokens.isWord(range.upperBound - 1, "TEXT", "VARCHAR", "BOOL", "BOOLEAN")
        let range = range.dropLast(isCast ? 3 : 0)
        if range.count == 1, let first = range.first {
            if let number = tokens.parameter(first).flatMap({ UInt8($0) }), number > 0 {
                return .parameter(Int(number) - 1)
            }
            if tokens.isWord(first, "NULL") { return .constant(nil) }
            if tokens.name(first) != nil, !tokens.isWord(first, "TRUE", "FALSE") { return nil }
        }
        return constant(range, in: tokens).map(Argument.constant)
    }

    /// The names in a value of `search_path`; nil unless it is a list of names.
    package static func schemas(in value: String) -> [String]? {
        let tokens = SQLTokens(value)
        guard !tokens.isUnbalanced else { return nil }
        let items = tokens.items(tokens.tokens.indices).filter { !$0.isEmpty }
        let names = items.compactMap {
            tokens.text($0) == "$user" ? "$user" : $0.count == 1 ? tokens.name($0.lowerBound) : nil
        }
        return names.count == items.count ? names : nil
    }
}
