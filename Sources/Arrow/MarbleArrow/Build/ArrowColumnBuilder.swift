/// Builds an array from the values of one column.
///
/// Appending a value of the wrong type, or one that does not fit, stores a null instead. The error
/// is reported, and identifies the value, when you create the array or batch. A builder is not
/// thread-safe.
public final class ArrowColumnBuilder {
    /// The type of the values.
    public let type: ArrowType
    /// The number of appended values, including nulls.
    public private(set) var count = 0
    /// The number of appended nulls.
    public private(set) var nullCount = 0

    /// The builders of the type's fields, in the order of `ArrowType.children`. A dictionary type
    /// has one child, for its values. Append to a child only inside the closure of a method that
    /// appends a nested value.
    public let children: [ArrowColumnBuilder]

    let layout: ArrowLayout
    let physicalType: ArrowPhysicalType
    private let expectedCount: Int
    private var validity: ArrowMemory?
    private(set) var offsets: ArrowMemory
    private(set) var values: ArrowMemory
    private var views = ArrowViewWriter(expectedCount: 0)
    /// What dictionaries and runs know of values that came before.
    var shared = ArrowSharedValues()
    /// The first value that couldn't be taken.
    private(set) var mistake: ArrowBuilderMistake?

    /// Creates a builder with capacity for `expectedCount` values. Traps if the type is invalid.
    public init(_ type: ArrowType, expectedCount: Int = 0) {
        if let flaw = type.flaw { preconditionFailure(flaw) }
        self.type = type
        self.expectedCount = expectedCount
        layout = type.layout
        physicalType = type.physicalType
        if case .dictionary(_, let value, _) = type {
            children = [ArrowColumnBuilder(value)]
        } else {
            children = type.children.map { ArrowColumnBuilder($0.type) }
        }
        (offsets, values) = Self.memory(layout, expectedCount)
    }

    /// Appends a boolean.
    public func append(_ value: Bool) {
        guard case .bit = layout else { return appendShared("bool") { $0.append(value) } }
        if value {
            appendBit(to: values)
        } else {
            extend(values, toBits: count + 1)
        }
        didAppend()
    }

    /// Appends an integer to an integer, date, time, timestamp, duration or month column, in the
    /// column's unit. A floating-point column accepts the integer if it can represent it exactly.
    @inlinable
    public func append<Number: BinaryInteger>(_ value: Number) {
        if Number.isSigned, let value = Int64(exactly: value) {
            append(signed: value)
        } else if !Number.isSigned, let value = UInt64(exactly: value) {
            append(unsigned: value)
        } else {
            refuse(unfitting: "\(value)")
        }
    }

    @usableFromInline
    func append(signed value: Int64) {
        switch physicalType {
        case .int64: appendNumber(value)
        case .int32: appendNumber(Int32(exactly: value), value)
        case .int16: appendNumber(Int16(exactly: value), value)
        case .int8: appendNumber(Int8(exactly: value), value)
        case .uint64, .uint32, .uint16, .uint8:
            guard let unsigned = UInt64(exactly: value) else {
                return refuse(unfitting: "\(value)")
            }
            append(unsigned: unsigned)
        case .float64, .float32, .float16: append(whole: value)
        default: appendShared("integer") { $0.append(signed: value) }
        }
    }

    @usableFromInline
    func append(unsigned value: UInt64) {
        switch physicalType {
        case .uint64: appendNumber(value)
        case .uint32: appendNumber(UInt32(exactly: value), value)
        case .uint16: appendNumber(UInt16(exactly: value), value)
        case .uint8: appendNumber(UInt8(exactly: value), value)
        case .int64, .int32, .int16, .int8:
            guard let signed = Int64(exactly: value) else {
                return refuse(unfitting: "\(value)")
            }
            append(signed: signed)
        case .float64, .float32, .float16: append(whole: value)
        default: appendShared("integer") { $0.append(unsigned: value) }
        }
    }

    /// Appends an integer to a column of floats that hold it exactly.
    private func append(whole value: some FixedWidthInteger) {
        let number = Double(value)
        let isExact =
            switch physicalType {
            case .float32: Float(exactly: value) != nil
            case .float16: Double(halfPrecisionBits: number.halfPrecisionBits) == number
            default: Double(exactly: value) != nil
            }
        guard isExact else { return refuse(unfitting: "\(value)") }
        append(number)
    }

    /// Appends the unscaled value of a decimal.
    public func append(decimal value: Int128) {
        switch physicalType {
        case .decimal128: appendNumber(value)
        case .decimal64: appendNumber(Int64(exactly: value), value)
        case .decimal32: appendNumber(Int32(exactly: value), value)
        case .decimal256: append(decimal: ArrowInt256(value))
        default: appendShared("decimal") { $0.append(decimal: value) }
        }
    }

    /// Appends the unscaled value of a decimal.
    public func append(decimal value: ArrowInt256) {
        guard case .decimal256 = physicalType else {
            if let small = value.int128 { return append(decimal: small) }
            guard physicalType == .nested else { return refuse(unfitting: "\(value)") }
            return appendShared("decimal") { $0.append(decimal: value) }
        }
        values.append(value.low)
        appendNumber(value.high)
    }

    /// Appends an interval. A year-month column accepts only months. A day-time column accepts only
    /// days and whole milliseconds.
    public func append(_ value: ArrowInterval) {
        switch (physicalType, type) {
        case (.int32, .interval):
            guard value.days == 0 && value.nanoseconds == 0 else {
                return refuse(
                    "an interval with days or nanoseconds can't be stored in a column of \(type)")
            }
            appendNumber(value.months)
        case (.dayTime, _):
            let (milliseconds, rest) = value.nanoseconds.quotientAndRemainder(dividingBy: 1_000_000)
            guard value.months == 0 && rest == 0, let short = Int32(exactly: milliseconds)
            else {
                return refuse(
                    "an interval that isn't only days and milliseconds can't be stored in a column of \(type)"
                )
            }
            values.append(value.days)
            appendNumber(short)
        case (.monthDayNano, _):
            values.append(value.months)
            values.append(value.days)
            appendNumber(value.nanoseconds)
        default: appendShared("interval") { $0.append(value) }
        }
    }

    /// Appends a number to a floating-point column, rounded to the column's precision.
    public func append(_ value: Double) {
        switch physicalType {
        case .float64: appendNumber(value.bitPattern)
        case .float32: appendNumber(Float(value).bitPattern)
        case .float16: appendNumber(value.halfPrecisionBits)
        default: appendShared("double") { $0.append(value) }
        }
    }

    /// Appends the bits of a half-precision number.
    public func append(halfPrecisionBits bits: UInt16) {
        guard case .float16 = physicalType else {
            return appendShared("half-precision") { $0.append(halfPrecisionBits: bits) }
        }
        appendNumber(bits)
    }

    /// Appends a string to a string or binary column. A column with 32-bit offsets holds at most 2
    /// GiB.
    public func append(_ value: String) {
        var copy = value
        copy.withUTF8 { append(UnsafeRawBufferPointer($0), kind: "text") }
    }

    /// Appends bytes to a string, binary or fixed-size binary column. A string column requires
    /// valid UTF-8. A column with 32-bit offsets holds at most 2 GiB.
    public func append(bytes: UnsafeRawBufferPointer) {
        append(bytes, kind: "bytes")
    }

    private func append(_ bytes: UnsafeRawBufferPointer, kind: StaticString) {
        switch layout {
        case .variable32:
            guard let end = Int32(exactly: values.count + bytes.count) else {
                return refuse("a column of \(type) can hold at most 2 GiB")
            }
            appendBytes(bytes)
            offsets.append(end)
        case .variable64:
            appendBytes(bytes)
            offsets.append(Int64(values.count))
        case .fixedWidth(let width):
            guard case .fixedSizeBinary = physicalType else { return refuse(kind: "\(kind)") }
            guard bytes.count == width else {
                return refuse(unfitting: "a value of \(bytes.count) bytes")
            }
            appendBytes(bytes)
        case .view: views.append(bytes)
        default: return appendShared("\(kind)") { $0.append(bytes, kind: kind) }
        }
        didAppend()
    }

    /// Appends bytes as `append(bytes:)` does.
    public func append(_ value: [UInt8]) {
        value.withUnsafeBytes { append(bytes: $0) }
    }

    /// Appends a null. In a union, the null is appended to the first field.
    public func appendNull() {
        switch layout {
        case .none: break
        case .bit: extend(values, toBits: count + 1)
        case .fixedWidth(let width): values.appendZeroes(width)
        case .variable32: offsets.append(Int32(values.count))
        case .variable64: offsets.append(Int64(values.count))
        case .view: views.append(UnsafeRawBufferPointer(start: nil, count: 0))
        case .dictionary(let index): values.appendZeroes(index.integerByteCount)
        case .sparseUnion, .denseUnion, .runEndEncoded:
            return appendNullInside()
        default: closeWithoutItems()
        }
        if layout.hasValidity { extend(validityBitmap(), toBits: count + 1) }
        count += 1
        nullCount += 1
    }

    /// Counts a value of a type with children, whose own buffers `body` writes to.
    func didAppend(
        _ body: (_ offsets: ArrowMemory, _ values: ArrowMemory) -> Void
    ) {
        body(offsets, values)
        didAppend()
    }

    /// Counts a value that is marked nowhere, as it belongs to the run before.
    func didAppendInside() {
        count += 1
    }

    /// Appends the bytes of a number or a fixed-size binary value.
    func append(fixed bytes: UnsafeRawBufferPointer) {
        appendBytes(bytes)
        didAppend()
    }

    /// Returns the appended values as an array, and resets the builder. Throws `invalidArgument`,
    /// naming the row, if a value was rejected.
    public func makeArray() throws(ArrowError) -> ArrowArray {
        if let mistake = close() {
            discard()
            throw ArrowError(.invalidArgument, "row \(mistake.row): \(mistake.flaw)")
        }
        return takeArray()
    }

    /// Returns the appended values as an array, like `makeArray`, but traps instead of throwing.
    public func finish() -> ArrowArray {
        do throws(ArrowError) {
            return try makeArray()
        } catch {
            fatalError(error.message)
        }
    }

    /// Ends what is still open, to be done once before the array is taken.
    /// - Returns: the first value that couldn't be taken.
    func close() -> ArrowBuilderMistake? {
        closeRun()
        for child in children {
            _ = child.close()
            adopt(child)
        }
        return mistake
    }

    /// Forgets what has been appended.
    func discard() {
        _ = views.finish()
        for child in children { child.discard() }
        reset()
    }

    private func reset() {
        count = 0
        nullCount = 0
        validity = nil
        mistake = nil
        (offsets, values) = Self.memory(layout, expectedCount)
        shared = ArrowSharedValues()
    }

    /// The array of a builder that is closed and has no mistake.
    func takeArray() -> ArrowArray {
        let array: ArrowArray
        if layout == .none {
            array = .nulls(count)
        } else if layout.hasParts {
            array = finishNested()
        } else {
            array = ArrowArray(
                type: type, length: count, nullCount: nullCount,
                validity: validity?.buffer() ?? .empty, offsets: offsets.buffer(),
                values: values.buffer())
        }
        reset()
        return array
    }

    private func finishNested() -> ArrowArray {
        let isDictionary = type.children.isEmpty && !children.isEmpty
        let made = children.map { $0.takeArray() }
        let (views, data) = views.finish()
        return ArrowArray(
            type: type, length: count, nullCount: nullCount,
            validity: validity?.buffer() ?? .empty, offsets: offsets.buffer(),
            values: layout == .view ? views : values.buffer(),
            children: isDictionary ? [] : made, dictionary: isDictionary ? made.first : nil,
            data: data)
    }

    private static func memory(
        _ layout: ArrowLayout, _ expectedCount: Int
    ) -> (offsets: ArrowMemory, values: ArrowMemory) {
        switch layout {
        case .bit:
            let bitmap = ArrowBitmap.byteCount(bits: expectedCount)
            return (ArrowMemory(capacity: 0), ArrowMemory(capacity: bitmap))
        case .fixedWidth(let width):
            return (ArrowMemory(capacity: 0), ArrowMemory(capacity: expectedCount * width))
        case .variable32:
            let offsets = ArrowMemory(capacity: (expectedCount + 1) * 4)
            offsets.append(Int32(0))
            return (offsets, ArrowMemory(capacity: expectedCount * 16))
        case .variable64:
            let offsets = ArrowMemory(capacity: (expectedCount + 1) * 8)
            offsets.append(Int64(0))
            return (offsets, ArrowMemory(capacity: expectedCount * 16))
        case .list32:
            let offsets = ArrowMemory(capacity: (expectedCount + 1) * 4)
            offsets.append(Int32(0))
            return (offsets, ArrowMemory(capacity: 0))
        case .list64:
            let offsets = ArrowMemory(capacity: (expectedCount + 1) * 8)
            offsets.append(Int64(0))
            return (offsets, ArrowMemory(capacity: 0))
        default: return (ArrowMemory(capacity: 0), ArrowMemory(capacity: 0))
        }
    }

    @inline(__always)
    private func appendNumber<Number: FixedWidthInteger>(_ number: Number) {
        values.append(number)
        didAppend()
    }

    /// Appends a number if it fits the column.
    @inline(__always)
    private func appendNumber<Number: FixedWidthInteger>(
        _ number: Number?, _ value: some BinaryInteger
    ) {
        guard let number else { return refuse(unfitting: "\(value)") }
        appendNumber(number)
    }

    @inline(__always)
    private func appendBytes(_ bytes: UnsafeRawBufferPointer) {
        if let base = bytes.baseAddress { values.append(base, count: bytes.count) }
    }

    @inline(__always)
    private func didAppend() {
        if let validity { appendBit(to: validity) }
        count += 1
    }

    /// Sets the bit of the value that is being appended.
    @inline(__always)
    private func appendBit(to bitmap: ArrowMemory) {
        extend(bitmap, toBits: count + 1)
        ArrowBitmap.setBit(bitmap.base, at: count)
    }

    @inline(__always)
    private func extend(_ bitmap: ArrowMemory, toBits bitCount: Int) {
        if ArrowBitmap.byteCount(bits: bitCount) > bitmap.count { bitmap.append(UInt8(0)) }
    }

    /// The validity bitmap, made with all values valid when the first null comes.
    private func validityBitmap() -> ArrowMemory {
        if let validity { return validity }
        let byteCount = ArrowBitmap.byteCount(bits: count)
        let made = ArrowMemory(
            capacity: max(byteCount, ArrowBitmap.byteCount(bits: expectedCount)))
        made.appendZeroes(byteCount)
        ArrowBitmap.set(made.base, offset: 0, count: count)
        validity = made
        return made
    }

    // MARK: Copies

    /// A builder with the same values, which goes its own way.
    func copy() -> ArrowColumnBuilder {
        ArrowColumnBuilder(copying: self)
    }

    private init(copying other: ArrowColumnBuilder) {
        type = other.type
        count = other.count
        nullCount = other.nullCount
        children = other.children.map { $0.copy() }
        layout = other.layout
        physicalType = other.physicalType
        expectedCount = other.expectedCount
        validity = other.validity?.copy()
        offsets = other.offsets.copy()
        values = other.values.copy()
        views = other.views.copy()
        shared = other.shared
        shared.scratch = nil
        mistake = other.mistake
    }

    // MARK: Mistakes

    /// Appends a null in place of a value that can't be taken.
    @inline(never)
    func refuse(_ flaw: String) {
        note(flaw)
        appendNull()
    }

    @usableFromInline
    func refuse(unfitting value: String) {
        refuse("\(value) doesn't fit a column of \(type)")
    }

    func refuse(kind: String) {
        refuse("a value of type \(kind) can't be appended to a column of \(type)")
    }

    /// Remembers what is wrong with the value that comes next.
    @inline(never)
    func note(_ flaw: String) {
        if mistake == nil { mistake = ArrowBuilderMistake(row: count, flaw: flaw) }
    }

    /// Takes over what is wrong with a part of the value that comes next.
    @inline(__always)
    func adopt(_ part: ArrowColumnBuilder) {
        if let inner = part.mistake { note(inner.flaw) }
    }
}

/// A value that a builder couldn't take.
final class ArrowBuilderMistake: Sendable {
    /// The number of the row, from 0.
    let row: Int
    /// What is wrong with it.
    let flaw: String

    init(row: Int, flaw: String) {
        self.row = row
        self.flaw = flaw
    }
}
