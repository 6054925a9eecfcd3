import MarbleArrow

/// A comparison of two columns.
struct ColumnPair: Sendable {
    struct Side: Sendable {
        /// The column's position.
        let column: Int
        let type: ArrowType
    }

    /// How the values are brought to what can be compared.
    private enum Method: Sendable {
        /// As they lie in memory: both columns store the same.
        case stored
        /// As whole numbers, each side multiplied by its factor.
        case numbers(left: Int128, right: Int128)
        /// As whole numbers of 256 bits, one side multiplied by a power of ten.
        case wideNumbers(left: Int, right: Int)
        case floats
        case bytes
    }

    let left: Side
    let right: Side
    let orders: ValueOrders
    private let method: Method

    /// Returns nil if values of the two types can't be compared.
    init?(_ left: Side, _ orders: ValueOrders, _ right: Side) {
        self.left = left
        self.right = right
        self.orders = orders
        switch (ValueKind(left.type), ValueKind(right.type)) {
        case (.number(let scale), .number(let otherScale)):
            method = Self.method(
                left.type, right.type, left: max(otherScale - scale, 0),
                right: max(scale - otherScale, 0))
        case (.moment(let unit), .moment(let otherUnit)),
            (.time(let unit), .time(let otherUnit)),
            (.duration(let unit), .duration(let otherUnit)):
            // The larger unit is always so many of the smaller one.
            let (factor, otherFactor) = (max(unit / otherUnit, 1), max(otherUnit / unit, 1))
            method =
                unit == otherUnit && left.type.byteWidth == right.type.byteWidth
                ? .stored : .numbers(left: factor, right: otherFactor)
        case (.float, .float), (.float, .number), (.number, .float):
            method = left.type == right.type ? .stored : .floats
        case (.text, .text), (.binary, .binary): method = .bytes
        default: return nil
        }
    }

    private static func method(
        _ leftType: ArrowType, _ rightType: ArrowType, left: Int, right: Int
    ) -> Method {
        let isSameSize = leftType.numbers == rightType.numbers
        if left == 0 && right == 0 && isSameSize && leftType.byteWidth != 32 { return .stored }
        if max(left, right) <= 38 && leftType.byteWidth != 32 && rightType.byteWidth != 32 {
            func power(_ exponent: Int) -> Int128 {
                (0..<exponent).reduce(1) { power, _ in power * 10 }
            }
            return .numbers(left: power(left), right: power(right))
        }
        return .wideNumbers(left: left, right: right)
    }

    /// Keeps the rows in which neither column is null.
    func keepValues(_ rows: inout RowBits, in batch: ArrowRecordBatch) {
        batch.columns[left.column].keepValues(&rows)
        batch.columns[right.column].keepValues(&rows)
    }

    /// Keeps the rows that give `outcome`. What it does with nulls means nothing.
    func keep(_ rows: inout RowBits, outcome: Bool, in batch: ArrowRecordBatch) {
        let (left, right) = (batch.columns[left.column], batch.columns[right.column])
        defer { withExtendedLifetime((left, right)) {} }
        if case .bytes = method {
            let visitor = LeftBytesVisitor(outcome: outcome, orders: orders, right: right)
            return left.visitBytes(visitor, &rows)
        }
        guard left.length > 0, let leftValues = left.firstValue, let rightValues = right.firstValue
        else { return }
        let numbers = (
            NumberReader(leftValues, left.type), NumberReader(rightValues, right.type)
        )
        switch method {
        case .bytes: break
        case .stored:
            let visitor = StoredPairVisitor(
                outcome: outcome, orders: orders, left: leftValues, right: rightValues)
            left.type.visit(visitor, &rows)
        case .numbers(let leftFactor, let rightFactor):
            let predicate = NumberPairPredicate(
                left: numbers.0, right: numbers.1, leftFactor: leftFactor, rightFactor: rightFactor,
                orders: orders)
            rows.keep(predicate, matching: outcome)
        case .wideNumbers(let leftPower, let rightPower):
            let predicate = WidePairPredicate(
                left: numbers.0, right: numbers.1, leftPower: leftPower, rightPower: rightPower,
                orders: orders)
            rows.keep(predicate, matching: outcome)
        case .floats:
            let isFloatLeft = ValueKind(left.type) == .float
            let (float, other) = isFloatLeft ? numbers : (numbers.1, numbers.0)
            let predicate = FloatPairPredicate(
                float: float, other: other, orders: isFloatLeft ? orders : orders.flipped)
            rows.keep(predicate, matching: outcome)
        }
    }
}
