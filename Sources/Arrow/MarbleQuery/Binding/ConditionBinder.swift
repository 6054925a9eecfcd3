import MarbleArrow

/// Finds the columns and parameters that a condition names, and makes tests of its parts.
struct ConditionBinder {
    let text: ConditionText
    let fields: [ArrowField]
    private let names: ColumnNames
    private let parameters: [QueryParameter]
    private var usedParameters: Set<Int> = []
    private var usedByteCount = 0

    /// What a comparison is about.
    enum Operand {
        case column(Int)
        case value(LiteralValue)
        case condition(RowTest)
    }

    init(text: ConditionText, parameters: [QueryParameter], schema: ArrowSchema) {
        self.text = text
        self.parameters = parameters
        fields = schema.fields
        names = ColumnNames(schema)
    }

    /// Makes a test of the whole condition.
    mutating func bind(_ syntax: ConditionSyntax) throws(QueryError) -> RowTest {
        let test = try test(syntax)
        if let unused = parameters.indices.first(where: { !usedParameters.contains($0 + 1) }) {
            throw QueryError(
                "parameter \(unused + 1) of \(parameters.count) isn't used; the condition needs a ? "
                    + "or $\(unused + 1) for it")
        }
        return test
    }

    // MARK: Operands

    mutating func operand(_ syntax: ConditionSyntax) throws(QueryError) -> Operand {
        switch syntax.kind {
        case .column(let name, let isQuoted):
            let (position, flaw) = names.position(of: name, isQuoted: isQuoted)
            guard let position else { throw text.error(at: syntax.offset, flaw) }
            return .column(position)
        case .literal(let literal): return .value(try value(literal, at: syntax.offset))
        case .parameter(let number): return .value(try parameter(number, at: syntax.offset))
        default: return .condition(try test(syntax))
        }
    }

    private func value(
        _ literal: LiteralSyntax, at offset: Int
    ) throws(QueryError) -> LiteralValue {
        let value: LiteralValue? =
            switch literal {
            case .null: .null
            case .bool(let value): .bool(value)
            case .number(let digits): ExactNumber(digits).map { .number($0) }
            case .text(let text): .text(text)
            case .bytes(let bytes): .bytes(bytes)
            case .date(let text): TimeText.date(text).map { .moment($0) }
            case .time(let text): TimeText.time(text).map { .time($0) }
            case .timestamp(let text): TimeText.moment(text).map { .moment($0) }
            }
        if let value { return value }
        let example =
            switch literal {
            case .date: "not a valid date; write it as date '2026-01-31'"
            case .time: "not a valid time of day; write it as time '12:00:00.5'"
            case .timestamp:
                "not a valid timestamp; write it as timestamp '2026-01-31 12:00:00.5+02:00', "
                    + "with up to nine fractional digits"
            default: "not a valid number"
            }
        throw text.error(at: offset, "this is \(example)")
    }

    private mutating func parameter(
        _ number: Int, at offset: Int
    ) throws(QueryError) -> LiteralValue {
        guard number <= parameters.count else {
            throw text.error(
                at: offset,
                "there is no parameter \(number); \(parameters.count) were given")
        }
        usedParameters.insert(number)
        usedByteCount += parameters[number - 1].byteCount
        guard usedByteCount <= QueryLimits.parameterByteCountMax else {
            throw text.error(
                at: offset,
                "the parameters exceed \(QueryLimits.parameterByteCountMax) bytes in total, "
                    + "counting each parameter once per use")
        }
        switch parameters[number - 1] {
        case .null: return .null
        case .bool(let value): return .bool(value)
        case .text(let text): return .text(text)
        case .number(let digits):
            if let number = ExactNumber(digits) { return .number(number) }
            throw text.error(at: offset, "parameter \(number) is not a number")
        }
    }

    // MARK: Conditions

    private mutating func tests(_ parts: [ConditionSyntax]) throws(QueryError) -> [RowTest] {
        var tests: [RowTest] = []
        for part in parts { tests.append(try test(part)) }
        return tests
    }

    mutating func test(_ syntax: ConditionSyntax) throws(QueryError) -> RowTest {
        switch syntax.kind {
        case .column, .literal, .parameter:
            return try test(try operand(syntax), at: syntax.offset)
        case .not(let condition): return try test(condition).negated
        case .all(let conditions): return .all(joining: try tests(conditions))
        case .any(let conditions): return .any(joining: try tests(conditions))
        case .comparison(let left, let orders, let right):
            return try compare(
                try operand(left), orders, try operand(right), at: left.offset, right.offset)
        case .isNull(let subject):
            switch try operand(subject) {
            case .column(let position): return .isNull(position)
            case .value(let value): return .constant(value == .null)
            case .condition(let test): return .isUnknown(test)
            }
        case .isTruth(let condition, let truth):
            let test = try test(condition)
            return .isTrue(truth ? test : test.negated)
        case .isNotDistinct(let left, let right):
            return try same(
                try operand(left), try operand(right), at: left.offset, right.offset)
        case .isIn(let subject, let items): return try membership(subject, items)
        case .between(let subject, let lower, let upper):
            let operand = try operand(subject)
            if case .condition = operand {
                throw text.error(at: subject.offset, "between needs a column or a value before it")
            }
            return .all(joining: [
                try compare(
                    operand, [.greater, .equal], try self.operand(lower), at: subject.offset,
                    lower.offset),
                try compare(
                    operand, [.less, .equal], try self.operand(upper), at: subject.offset,
                    upper.offset),
            ])
        case .like(let subject, let pattern, let escape, let ignoresCase):
            return try like(subject, pattern, escape, ignoresCase: ignoresCase)
        case .match(let match, let subject, let part): return try self.match(match, subject, part)
        }
    }

    /// A column or value as a condition: only truth values are.
    func test(_ operand: Operand, at offset: Int) throws(QueryError) -> RowTest {
        switch operand {
        case .condition(let test): return test
        case .value(.null): return .constant(nil)
        case .value(.bool(let value)): return .constant(value)
        case .value(.text(let text)):
            if let value = LiteralText.bool(text) { return .constant(value) }
        case .value: break
        case .column(let position):
            let field = fields[position]
            if field.type == .bool {
                return .column(
                    ColumnTest(
                        column: position, type: .bool,
                        values: ValueSet(.equal, .number(.at(ArrowInt256(1))), type: .bool)))
            }
            throw text.error(
                at: offset,
                "\(describe(position)) is not a boolean; compare it with a value")
        }
        throw text.error(
            at: offset, "this value is not a boolean; compare it with a column")
    }
}

extension QueryParameter {
    /// How long it is, if it may be of any length.
    fileprivate var byteCount: Int {
        switch self {
        case .null, .bool: 0
        case .number(let text), .text(let text): text.utf8.count
        }
    }
}
