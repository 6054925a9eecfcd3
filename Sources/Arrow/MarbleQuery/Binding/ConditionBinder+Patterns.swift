import MarbleArrow

/// Conditions that look for parts of texts.
extension ConditionBinder {
    mutating func like(
        _ subject: ConditionSyntax, _ pattern: ConditionSyntax, _ escape: ConditionSyntax?,
        ignoresCase: Bool
    ) throws(QueryError) -> RowTest {
        let operand = try operand(subject)
        let wanted = try text(pattern, "the pattern after like")
        var escapeCharacter: Unicode.Scalar?
        if let escape {
            guard let written = try text(escape, "the character after escape") else {
                return .constant(nil)
            }
            guard written.unicodeScalars.count <= 1 else {
                throw text.error(at: escape.offset, "escape requires exactly one character")
            }
            escapeCharacter = written.unicodeScalars.first
        }
        guard let wanted else { return try tested(operand, at: subject.offset, nil) }
        guard wanted.unicodeScalars.count <= QueryLimits.patternCharacterCountMax else {
            throw text.error(
                at: pattern.offset,
                "the pattern has more than \(QueryLimits.patternCharacterCountMax) characters")
        }
        guard
            let read = TextPattern(wanted, escape: escapeCharacter, ignoresCase: ignoresCase)
        else {
            throw text.error(
                at: pattern.offset,
                "the pattern ends with its escape character, which must be followed by another character"
            )
        }
        return try tested(operand, at: subject.offset, read)
    }

    mutating func match(
        _ match: TextMatch, _ subject: ConditionSyntax, _ part: ConditionSyntax
    ) throws(QueryError) -> RowTest {
        let operand = try operand(subject)
        if case .column(let column) = operand, ValueKind(fields[column].type) == .binary {
            let value = try self.operand(part)
            guard case .value(let value) = value else {
                throw text.error(
                    at: part.offset, "\(match.rawValue) must search for a value, not for a column")
            }
            if value == .null { return .constant(nil) }
            guard case .bytes(let bytes) = try convert(value, to: column, at: part.offset) else {
                return .constant(nil)
            }
            return test(column, TextPattern(match, bytes))
        }
        let wanted = try text(part, "the second argument of \(match.rawValue)")
        return try tested(
            operand, at: subject.offset, wanted.map { TextPattern(match, Array($0.utf8)) })
    }

    /// Tests a column of texts, or a text, for a pattern; without one the result is null.
    private func tested(
        _ operand: Operand, at offset: Int, _ pattern: TextPattern?
    ) throws(QueryError) -> RowTest {
        switch operand {
        case .column(let column) where fields[column].type.isText:
            return pattern.map { test(column, $0) } ?? .constant(nil)
        case .column(let column):
            throw text.error(
                at: offset, "\(describe(column)) isn't a string, so it can't be searched")
        case .value(.null): return .constant(nil)
        case .value(.text(let value)):
            guard let pattern else { return .constant(nil) }
            return .constant(
                Array(value.utf8).withUnsafeBytes { value in
                    guard pattern.ignoresCase else { return pattern.matches(value) }
                    return LowerCaseBuffer().withLowerCase(value) { pattern.matches($0) }
                })
        case .value, .condition:
            throw text.error(at: offset, "this isn't a string, so it can't be searched")
        }
    }

    private func test(_ column: Int, _ pattern: TextPattern) -> RowTest {
        let values = pattern.range.map { ValueSet.bytes($0) } ?? .pattern(pattern)
        return .column(ColumnTest(column: column, type: fields[column].type, values: values))
    }

    /// A text that the condition names; nil if it is null.
    private mutating func text(
        _ syntax: ConditionSyntax, _ what: String
    ) throws(QueryError) -> String? {
        switch try operand(syntax) {
        case .value(.null): return nil
        case .value(.text(let text)): return text
        default: throw text.error(at: syntax.offset, "\(what) must be a string in single quotes")
        }
    }
}
