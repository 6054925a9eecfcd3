/// Reads a condition: recursive descent, each method one level of PostgreSQL's operator precedence.
struct ConditionParser {
    let text: ConditionText
    private let tokens: [ConditionToken]
    private var index = 0
    private var depth = 0

    static func parse(_ text: ConditionText) throws(QueryError) -> ConditionSyntax {
        var parser = ConditionParser(text: text, tokens: try ConditionTokenReader.tokens(of: text))
        guard parser.token.kind != .end else {
            throw QueryError("the condition is empty; omit \"where\" to read all rows")
        }
        let condition = try parser.disjunction()
        guard parser.token.kind == .end else { throw parser.unexpected() }
        return condition
    }

    private init(text: ConditionText, tokens: [ConditionToken]) {
        self.text = text
        self.tokens = tokens
    }

    // MARK: Tokens

    var token: ConditionToken { tokens[index] }

    /// The kind of the token after the next one.
    var following: ConditionToken.Kind { tokens[min(index + 1, tokens.count - 1)].kind }

    /// Goes on to the next token; the last one stays.
    mutating func advance() {
        if index < tokens.count - 1 { index += 1 }
    }

    /// Goes on if the next token is this one.
    mutating func take(_ kind: ConditionToken.Kind) -> Bool {
        guard token.kind == kind else { return false }
        advance()
        return true
    }

    /// Goes on if the next token is this word.
    mutating func take(word: String) -> Bool {
        guard case .word(let found) = token.kind, found.lowercased() == word else { return false }
        advance()
        return true
    }

    mutating func expect(_ kind: ConditionToken.Kind, _ what: String) throws(QueryError) {
        guard take(kind) else { throw unexpected(wanted: what) }
    }

    /// The error about the next token: it doesn't belong there.
    func unexpected(wanted: String? = nil) -> QueryError {
        let what =
            token.kind == .end
            ? "unexpected end of the condition"
            : "\(text.string(token.range).shortened) is unexpected here"
        if let wanted { return text.error(at: token.range.lowerBound, "\(what); \(wanted)") }
        let hint =
            switch token.kind {
            case .order: "; comparisons can't be chained: join them with and"
            case .plus, .minus: "; arithmetic is not supported in a condition"
            case .keyword(.is): "; put the preceding expression in parentheses"
            default: ""
            }
        return text.error(at: token.range.lowerBound, what + hint)
    }

    /// Reads what is nested, unless it is nested too deep.
    private mutating func nested(
        _ read: (inout ConditionParser) throws(QueryError) -> ConditionSyntax
    ) throws(QueryError) -> ConditionSyntax {
        guard depth < QueryLimits.nestingDepthMax else {
            throw text.error(
                at: token.range.lowerBound,
                "the condition is nested more than \(QueryLimits.nestingDepthMax) deep; "
                    + "remove unnecessary parentheses and not operators")
        }
        depth += 1
        defer { depth -= 1 }
        return try read(&self)
    }

    // MARK: Conditions

    private mutating func disjunction() throws(QueryError) -> ConditionSyntax {
        let first = try conjunction()
        var conditions = [first]
        while take(.keyword(.or)) { conditions.append(try conjunction()) }
        return conditions.count == 1 ? first : ConditionSyntax(.any(conditions), at: first.offset)
    }

    private mutating func conjunction() throws(QueryError) -> ConditionSyntax {
        let first = try negation()
        var conditions = [first]
        while take(.keyword(.and)) { conditions.append(try negation()) }
        return conditions.count == 1 ? first : ConditionSyntax(.all(conditions), at: first.offset)
    }

    private mutating func negation() throws(QueryError) -> ConditionSyntax {
        let offset = token.range.lowerBound
        guard take(.keyword(.not)) else { return try statement() }
        let condition = try nested { parser throws(QueryError) in try parser.negation() }
        return ConditionSyntax(.not(condition), at: offset)
    }

    /// A comparison, and what `is` says of it.
    private mutating func statement() throws(QueryError) -> ConditionSyntax {
        let subject = try comparison()
        guard take(.keyword(.is)) else { return subject }
        let isNegated = take(.keyword(.not))
        let kind: ConditionSyntax.Kind
        if take(.keyword(.null)) {
            kind = .isNull(subject)
        } else if take(.keyword(.true)) {
            kind = .isTruth(subject, true)
        } else if take(.keyword(.false)) {
            kind = .isTruth(subject, false)
        } else if take(word: "distinct") {
            guard take(word: "from") else { throw unexpected(wanted: "write is distinct from") }
            let same = ConditionSyntax(
                .isNotDistinct(subject, try comparison()), at: subject.offset)
            return isNegated ? same : ConditionSyntax(.not(same), at: subject.offset)
        } else {
            throw unexpected(
                wanted:
                    "is must be followed by null, true, false or distinct from, optionally preceded by not"
            )
        }
        let condition = ConditionSyntax(kind, at: subject.offset)
        return isNegated ? ConditionSyntax(.not(condition), at: subject.offset) : condition
    }

    private mutating func comparison() throws(QueryError) -> ConditionSyntax {
        let left = try membership()
        guard case .order(let orders) = token.kind else { return left }
        advance()
        return ConditionSyntax(.comparison(left, orders, try membership()), at: left.offset)
    }

    /// An operand, and the list, bounds or pattern that it is held against.
    private mutating func membership() throws(QueryError) -> ConditionSyntax {
        let subject = try operand()
        var isNegated = false
        if token.kind == .keyword(.not) {
            switch following {
            case .keyword(.in), .keyword(.between), .keyword(.like), .keyword(.ilike):
                isNegated = take(.keyword(.not))
            default: return subject
            }
        }
        let kind: ConditionSyntax.Kind
        switch token.kind {
        case .keyword(.in): kind = .isIn(subject, try list())
        case .keyword(.between):
            advance()
            let lower = try operand()
            try expect(.keyword(.and), "between takes two values: between 1 and 2")
            kind = .between(subject, lower, try operand())
        case .keyword(.like), .keyword(.ilike):
            let ignoresCase = token.kind == .keyword(.ilike)
            advance()
            let pattern = try operand()
            let escape = take(word: "escape") ? try operand() : nil
            kind = .like(subject, pattern: pattern, escape: escape, ignoresCase: ignoresCase)
        default: return subject
        }
        let condition = ConditionSyntax(kind, at: subject.offset)
        return isNegated ? ConditionSyntax(.not(condition), at: subject.offset) : condition
    }

    private mutating func list() throws(QueryError) -> [ConditionSyntax] {
        let offset = token.range.lowerBound
        advance()
        try expect(.leftParenthesis, "in takes a list: in (1, 2)")
        var items: [ConditionSyntax] = []
        repeat {
            guard items.count < QueryLimits.listItemCountMax else {
                throw text.error(
                    at: offset,
                    "the list has more than \(QueryLimits.listItemCountMax) values; "
                        + "split it into several reads")
            }
            items.append(try operand())
        } while take(.comma)
        try expect(.rightParenthesis, "close the list with ) or continue it with a comma")
        return items
    }

    /// What stands in parentheses.
    mutating func group() throws(QueryError) -> ConditionSyntax {
        advance()
        let condition = try nested { parser throws(QueryError) in try parser.disjunction() }
        try expect(.rightParenthesis, "close the parenthesis with )")
        return condition
    }
}
