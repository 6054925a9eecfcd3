internal import MarbleArrow

/// Collects the values of one column of a CSV chunk.
///
/// Strings and 64-bit values, which make up most files, are stored in plain arrays: `ArrowColumnBuilder` is a class,
/// whose checks of exclusive access cost about as much as parsing a value. Other types go to a builder.
struct ColumnBuffer {
    /// The values of a `PlainNumber` or `PlainTimestamp`.
    enum PlainForm { case integer, double, timestamp }

    private let plainForm: PlainForm?
    private let type: ArrowType
    private let isString: Bool
    /// Nil for strings and 64-bit values.
    private let builder: ArrowColumnBuilder?
    private var words: [Int64] = []
    /// A chunk is much smaller than 2 GiB.
    private var offsets: [Int32] = []
    private var text: [UInt8] = []
    private var nullRows: [Int32] = []

    init(_ reader: ValueReader, expectedCount: Int) {
        plainForm = reader.plainForm
        type = reader.type
        isString = type == .utf8
        builder =
            isString || reader.readsWords
            ? nil : ArrowColumnBuilder(type, expectedCount: expectedCount)
        if isString {
            offsets.reserveCapacity(expectedCount + 1)
            offsets.append(0)
            text.reserveCapacity(expectedCount * 16)
        } else if reader.readsWords {
            words.reserveCapacity(expectedCount)
        }
    }

    private var count: Int { isString ? offsets.count - 1 : words.count }

    /// - Parameter reader: the one that the buffer was created for.
    @inline(__always)
    mutating func append(_ value: Bytes, _ reader: ValueReader) throws(ValueFlaw) {
        if isString {
            text.append(contentsOf: value.assumingMemoryBound(to: UInt8.self))
            offsets.append(Int32(text.count).littleEndian)
        } else if let plainForm, let word = Self.word(value, plainForm) {
            words.append(word.littleEndian)
        } else {
            try appendWritten(value, reader)
        }
    }

    private static func word(_ value: Bytes, _ form: PlainForm) -> Int64? {
        guard form != .timestamp else { return PlainTimestamp(value)?.microseconds }
        guard let number = PlainNumber(value) else { return nil }
        return form == .integer
            ? number.int64 : number.double.map { Int64(bitPattern: $0.bitPattern) }
    }

    @inline(never)
    private mutating func appendWritten(_ value: Bytes, _ reader: ValueReader) throws(ValueFlaw) {
        if let builder { return try reader.append(value, to: builder) }
        words.append(try reader.word(value.withoutBlanks).littleEndian)
    }

    mutating func appendNull() {
        if let builder { return builder.appendNull() }
        nullRows.append(Int32(count))
        if isString { offsets.append(Int32(text.count).littleEndian) } else { words.append(0) }
    }

    func makeArray() throws -> ArrowArray {
        if let builder { return try builder.makeArray() }
        var validity: ArrowBuffer?
        if !nullRows.isEmpty {
            var bits = [UInt8](repeating: 0xFF, count: (count + 7) / 8)
            for row in nullRows { bits[Int(row >> 3)] &= ~(1 << UInt8(row & 7)) }
            validity = ArrowBuffer(bits)
        }
        return try ArrowArray(
            type: type, length: count, validity: validity,
            offsets: offsets.withUnsafeBytes { ArrowBuffer(copying: $0) },
            values: isString
                ? ArrowBuffer(text) : words.withUnsafeBytes { ArrowBuffer(copying: $0) })
    }
}
