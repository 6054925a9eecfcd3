import MarbleArrow

/// Which values of a column a test is true for.
enum ValueSet: Sendable {
    case numbers(NumberRange)
    case numberTable(NumberTable)
    case bytes(ByteRange)
    case byteTable(ByteTable)
    case pattern(TextPattern)

    /// Those that stand to a value in one of the orders, but not less and greater without equal.
    init(_ orders: ValueOrders, _ value: ColumnValue, type: ArrowType) {
        switch value {
        case .number(let place): self = .numbers((type.numbers ?? .none).numbers(orders, place))
        case .bytes(let bytes): self = .bytes(ByteRange(orders, bytes))
        }
    }

    /// The values themselves.
    init(_ values: [ColumnValue], type: ArrowType) {
        var numbers: [ArrowInt256] = []
        var texts: [[UInt8]] = []
        let all = type.numbers ?? .none
        for value in values {
            switch value {
            // What lies between two numbers is no value of the column.
            case .number(.at(let number)) where all.contains(number): numbers.append(number)
            case .number: break
            case .bytes(let bytes): texts.append(bytes)
            }
        }
        numbers.sort()
        texts.sort(by: ByteOrder.isLess)
        if type.numbers == nil {
            let table = ByteTable(sorted: texts)
            self = table.items.count == 1 ? .bytes(ByteRange(.equal, texts[0])) : .byteTable(table)
        } else if let first = numbers.first, let last = numbers.last {
            // Neighbours are a range.
            let hasNoGaps = zip(numbers, numbers.dropFirst()).allSatisfy {
                $0 == $1 || $0.successor == $1
            }
            self =
                hasNoGaps
                ? .numbers(NumberRange(lower: first, upper: last))
                : .numberTable(NumberTable(sorted: numbers, type: type))
        } else {
            self = .numbers(.none)
        }
    }

    /// The values one by one, if they are one or those of a list.
    var items: [ColumnValue]? {
        switch self {
        case .numbers(let range) where range.lower == range.upper: [.number(.at(range.lower))]
        case .numberTable(let table): table.items.map { .number(.at($0)) }
        case .bytes(let range): range.value.map { [.bytes($0)] }
        case .byteTable(let table): table.items.map { .bytes($0) }
        case .numbers, .pattern: nil
        }
    }

    /// Those that are in both, if that is a range.
    func intersection(_ other: ValueSet) -> ValueSet? {
        switch (self, other) {
        case (.numbers(let left), .numbers(let right)): .numbers(left.intersection(right))
        case (.bytes(let left), .bytes(let right)): .bytes(left.intersection(right))
        default: nil
        }
    }
}

/// A value that a condition names, as those of the column that it is compared with.
enum ColumnValue: Sendable {
    /// Among the numbers that stand for the column's values: see `ArrowType.numbers`.
    case number(NumberPlace)
    case bytes([UInt8])
}
