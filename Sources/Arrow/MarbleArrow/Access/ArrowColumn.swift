/// A typed view of a column, in which nulls are `nil`.
///
/// ```swift
/// for price in try batch["price", as: Double.self] { total += price ?? 0 }
/// ```
public struct ArrowColumn<Value: ArrowElement>: RandomAccessCollection {
    /// The underlying Arrow array.
    public let array: ArrowArray
    private let standsForOthers: Bool

    /// Creates a typed view of an array. Throws `invalidArgument` if its values cannot be read as
    /// the Swift type.
    public init(_ array: ArrowArray, as type: Value.Type = Value.self) throws(ArrowError) {
        guard Value.canRead(array.type.valueType) else {
            throw ArrowError(
                .invalidArgument, "values of \(array.type) can't be read as \(Value.self)")
        }
        self.init(trusting: array)
    }

    /// Reads an array whose type is known to be right.
    init(trusting array: ArrowArray) {
        self.array = array
        switch array.layout {
        case .dictionary, .runEndEncoded: standsForOthers = true
        default: standsForOthers = false
        }
    }

    public var startIndex: Int { 0 }
    public var endIndex: Int { array.length }

    /// The value of a row, or nil if it is null. Traps if there is no such row.
    public subscript(row: Int) -> Value? {
        guard standsForOthers else {
            return array.isNull(row) ? nil : Value.read(array, at: row)
        }
        var (source, place) = (array, row)
        while true {
            if source.isNull(place) { return nil }
            if case .dictionary = source.layout, let dictionary = source.dictionary {
                (source, place) = (dictionary, source.dictionaryNumber(at: place))
            } else if source.layout == .runEndEncoded {
                (source, place) = (source.children[1], source.run(of: place))
            } else {
                return Value.read(source, at: place)
            }
        }
    }
}

extension ArrowType {
    /// The value type of a dictionary-encoded or run-end encoded type; otherwise, the type itself.
    public var valueType: ArrowType {
        switch self {
        case .dictionary(_, let value, _): value.valueType
        case .runEndEncoded(_, let values): values.type.valueType
        default: self
        }
    }
}

extension ArrowRecordBatch {
    /// A typed view of the first column with the given name. Throws `invalidArgument` if the column
    /// does not exist, or if its values cannot be read as the Swift type.
    public subscript<Value: ArrowElement>(
        name: String, as type: Value.Type = Value.self
    ) -> ArrowColumn<Value> {
        get throws(ArrowError) {
            let array = try requiredColumn(name)
            do throws(ArrowError) {
                return try ArrowColumn(array)
            } catch {
                throw ArrowError(error.code, "column \"\(name)\": \(error.message)")
            }
        }
    }
}
