import MarbleArrow

/// Comparisons of columns with values and with each other.
extension ConditionBinder {
    func compare(
        _ left: Operand, _ orders: ValueOrders, _ right: Operand, at leftOffset: Int,
        _ rightOffset: Int
    ) throws(QueryError) -> RowTest {
        switch (left, right) {
        case (.column(let left), .column(let right))
        where fields[left].type != .bool || fields[right].type != .bool:
            for column in [left, right] {
                try checkDeclaredType(of: column, orders, isPair: true, at: leftOffset)
            }
            let sides = [left, right].map {
                ColumnPair.Side(column: $0, type: fields[$0].type)
            }
            if let pair = ColumnPair(sides[0], orders, sides[1]) { return .pair(pair) }
            throw text.error(
                at: leftOffset,
                "\(describe(left)) can't be compared with \(describe(right))")
        case (.column(let column), .value(let value)):
            return try compare(column, orders, value, at: rightOffset)
        case (.value(let value), .column(let column)):
            return try compare(column, orders.flipped, value, at: leftOffset)
        case (.value(let left), .value(let right)):
            if left == .null || right == .null { return .constant(nil) }
            guard let order = left.order(to: right) else {
                throw text.error(at: leftOffset, "these two values can't be compared")
            }
            return .constant(orders.includes(order))
        default:
            let (left, right) = (try test(left, at: leftOffset), try test(right, at: rightOffset))
            return .comparison(left, orders, right)
        }
    }

    private func compare(
        _ column: Int, _ orders: ValueOrders, _ value: LiteralValue, at offset: Int
    ) throws(QueryError) -> RowTest {
        guard ValueKind(fields[column].type) != .unordered else {
            throw text.error(
                at: offset,
                "\(describe(column)) can't be compared; it supports only is null and is not null"
            )
        }
        if value == .null { return .constant(nil) }
        try checkDeclaredType(of: column, orders, isPair: false, at: offset)
        let converted = try convert(value, to: column, at: offset)
        let isEqual = orders == .equal || orders == [.less, .greater]
        let test = ColumnTest(
            column: column, type: fields[column].type,
            values: ValueSet(isEqual ? .equal : orders, converted, type: fields[column].type))
        return orders == [.less, .greater] ? .not(.column(test)) : .column(test)
    }

    /// Refuses a comparison of stored values that would differ from that of their declared type. As in DuckDB, an `ENUM` is
    /// compared with a string as a string.
    private func checkDeclaredType(
        of column: Int, _ orders: ValueOrders, isPair: Bool, at offset: Int
    ) throws(QueryError) {
        guard let type = fields[column].declaredType else { return }
        let isEquality: Bool = orders == .equal || orders == [.less, .greater]
        let isRight: Bool =
            switch type {
            case .uuid, .json, .hugeint, .unsignedHugeint, .tuple: true
            case .enumeration: isEquality || !isPair
            case .timeWithZone: isEquality
            case .bignum, .bit, .geometry: isEquality && isPair
            }
        guard !isRight else { return }
        throw text.error(
            at: offset,
            "\(describe(column)) stores the SQL type \(type.isEnum ? "ENUM" : type.name), for which this comparison isn't supported; use a SQL query"
        )
    }

    /// A value as those of a column.
    func convert(
        _ value: LiteralValue, to column: Int, at offset: Int
    ) throws(QueryError) -> ColumnValue {
        if let converted = ColumnValue(value, of: fields[column]) { return converted }
        throw text.error(
            at: offset,
            "this value can't be compared with \(describe(column)); "
                + ColumnValue.advice(fields[column]))
    }

    /// Whether two operands are the same, null being the same as null.
    func same(
        _ left: Operand, _ right: Operand, at leftOffset: Int, _ rightOffset: Int
    ) throws(QueryError) -> RowTest {
        switch (left, right) {
        case (.value(.null), .value(.null)): return .constant(true)
        case (.value(.null), .column(let column)), (.column(let column), .value(.null)):
            return .isNull(column)
        case (.column(let left), .column(let right))
        where fields[left].type != .bool || fields[right].type != .bool:
            let equal = try compare(
                .column(left), .equal, .column(right), at: leftOffset, rightOffset)
            return .any(joining: [
                .isTrue(equal), .all(joining: [.isNull(left), .isNull(right)]),
            ])
        case (.column, .value), (.value, .column), (.value, .value):
            return .isTrue(try compare(left, .equal, right, at: leftOffset, rightOffset))
        default:
            return .isSame(try test(left, at: leftOffset), try test(right, at: rightOffset))
        }
    }

    /// A column's name and type, for messages.
    func describe(_ column: Int) -> String {
        "\(JSONText.quoted(fields[column].name)) (\(fields[column].type))"
    }

    // MARK: Lists

    mutating func membership(
        _ subject: ConditionSyntax, _ items: [ConditionSyntax]
    ) throws(QueryError) -> RowTest {
        let operand = try operand(subject)
        var operands: [(Operand, Int)] = []
        for item in items { operands.append((try self.operand(item), item.offset)) }
        if case .condition(let test) = operand { return try membership(test, operands) }
        var values: [ColumnValue] = []
        var tests: [RowTest] = []
        for (item, offset) in operands {
            if case .column(let column) = operand, case .value(let value) = item, value != .null,
                ValueKind(fields[column].type) != .unordered
            {
                try checkDeclaredType(of: column, .equal, isPair: false, at: offset)
                values.append(try convert(value, to: column, at: offset))
            } else {
                tests.append(try compare(operand, .equal, item, at: subject.offset, offset))
            }
        }
        if case .column(let column) = operand, !values.isEmpty {
            let type = fields[column].type
            let test = ColumnTest(column: column, type: type, values: ValueSet(values, type: type))
            tests.append(.column(test))
        }
        return .any(joining: tests)
    }

    /// Whether a condition gives one of some truth values. It is looked at once, however many there are.
    private func membership(
        _ test: RowTest, _ items: [(Operand, Int)]
    ) throws(QueryError) -> RowTest {
        var values: Set<Bool?> = []
        for (item, offset) in items {
            guard case .constant(let value) = try self.test(item, at: offset) else {
                throw text.error(
                    at: offset,
                    "a condition can be tested only against a list of true, false and null")
            }
            values.insert(value)
        }
        let known: RowTest =
            switch (values.contains(true), values.contains(false)) {
            case (true, true): .comparison(test, [.less, .equal], .constant(true))
            case (true, false): test
            case (false, true): test.negated
            case (false, false): .constant(false)
            }
        return values.contains(nil) ? .any(joining: [known, .constant(nil)]) : known
    }
}
