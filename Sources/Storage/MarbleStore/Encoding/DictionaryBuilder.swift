import MarbleArrow

/// Numbers the distinct values of a column in the order of their first appearance. Values are compared by their bytes.
struct DictionaryBuilder {
    /// Codes are signed, because some Arrow libraries do not support unsigned indices.
    static let valueCountMax: Int = 1 << 15
    /// These two limits bound the memory that decoding a batch can take, whatever a file claims.
    static let valueByteCountMax: Int = 1024
    static let rowCountMax: Int = 1 << 16
    /// A scan verifies the dictionary with every batch.
    private static let byteCountMax: Int = 256 << 10

    /// A fixed-width value itself. For a variable-length value: its first eight bytes, its length, and a hash of a longer value.
    private struct Key: Equatable {
        var low: UInt64
        var high: UInt64
    }

    private let type: ArrowType
    private let seed: UInt64 = HashMix.makeSeed()
    /// Open addressing; a slot holds a code plus one, or zero.
    private var slots = [UInt16](repeating: 0, count: 512)
    private var keys: [Key] = []
    private(set) var bytes: [UInt8] = []
    private var ends: [Int] = [0]

    static func supports(_ type: ArrowType) -> Bool {
        switch StoredLayout(type) {
        case .variable: true
        case .fixed(let width): [2, 4, 8, 16].contains(width)
        default: false
        }
    }

    init(_ type: ArrowType) { self.type = type }

    var count: Int { keys.count }

    var codeWidth: Int { count <= 128 ? 1 : 2 }

    /// Adds an array's values, and returns a 16-bit code for each row; nil if the dictionary would exceed a limit.
    mutating func codes(of array: ArrowArray, valueCountMax: Int) -> ArrowBuffer? {
        guard array.length <= Self.rowCountMax else { return nil }
        let codes = RawMemory(byteCount: array.length * 2)
        let limit: Int = min(valueCountMax, Self.valueCountMax)
        let isComplete: Bool =
            switch StoredLayout(type) {
            case .fixed(2): number(array, UInt16.self, codes.base, limit)
            case .fixed(4): number(array, UInt32.self, codes.base, limit)
            case .fixed(8): number(array, UInt64.self, codes.base, limit)
            case .fixed(16): number(array, UInt128.self, codes.base, limit)
            case .variable(4): number(array, offsets: Int32.self, codes.base, limit)
            case .variable(8): number(array, offsets: Int64.self, codes.base, limit)
            default: false
            }
        return isComplete ? codes.buffer(byteCount: array.length * 2) : nil
    }

    @inline(__always)
    private mutating func number<Value: FixedWidthInteger & BitwiseCopyable>(
        _ array: ArrowArray, _: Value.Type, _ codes: UnsafeMutableRawPointer, _ limit: Int
    ) -> Bool {
        let width: Int = MemoryLayout<Value>.size
        return array.values.slice(offset: array.offset * width, count: array.length * width)
            .withBase { values in
                var last: (value: Value, code: UInt16)?
                for row in 0..<array.length {
                    let value: Value = values[row, as: Value.self]
                    if let last, last.value == value { codes.store(last.code, at: row); continue }
                    let key = Key(
                        low: UInt64(truncatingIfNeeded: value),
                        high: width > 8 ? UInt64(truncatingIfNeeded: value >> 64) : 0)
                    let bytes = UnsafeRawBufferPointer(start: values + row &* width, count: width)
                    var code: UInt16? = find(key, rest: nil)
                    if code == nil { code = add(key, bytes, limit) }
                    guard let code else { return false }
                    last = (value, code)
                    codes.store(code, at: row)
                }
                return true
            }
    }

    @inline(__always)
    private mutating func number<Offset: FixedWidthInteger & BitwiseCopyable>(
        _ array: ArrowArray, offsets _: Offset.Type, _ codes: UnsafeMutableRawPointer, _ limit: Int
    ) -> Bool {
        let (first, byteCount) = (array.offset, array.values.count)
        return array.offsets.withBase { offsets in
            array.values.withBase { values in
                for row in 0..<array.length {
                    let start = Int(offsets[first &+ row, as: Offset.self])
                    let count: Int = Int(offsets[first &+ row &+ 1, as: Offset.self]) - start
                    guard start >= 0, count >= 0, count <= Self.valueByteCountMax,
                        count <= byteCount - start
                    else { return false }
                    let bytes = UnsafeRawBufferPointer(start: values + start, count: count)
                    let prefix: UInt64 =
                        start &+ 8 <= byteCount
                        ? ShortBytes.prefix(values + start, count: count) : ShortBytes.prefix(bytes)
                    let hash: UInt64 =
                        count > 8 ? ShortBytes.hash(bytes, prefix: prefix, seed: seed) : 0
                    let key = Key(low: prefix, high: hash << 16 | UInt64(count))
                    var code: UInt16? = find(key, rest: count > 8 ? bytes : nil)
                    // The bytes of a null row need not be valid text, but the dictionary must be.
                    if code == nil, count == 0 || !array.isNull(row) {
                        code = add(key, bytes, limit)
                    }
                    guard let code else { return false }
                    codes.store(code, at: row)
                }
                return true
            }
        }
    }

    // The next three methods are mutating because Swift would otherwise copy the builder for each row.

    @inline(__always)
    private mutating func firstSlot(of key: Key) -> Int {
        Int(truncatingIfNeeded: HashMix.mix(key.low ^ key.high &* (seed | 1), seed))
            & (slots.count &- 1)
    }

    /// - Parameter rest: The value, if the key does not determine it. It has more than eight bytes.
    @inline(__always)
    private mutating func find(_ key: Key, rest value: UnsafeRawBufferPointer?) -> UInt16? {
        var slot: Int = firstSlot(of: key)
        while slots[slot] != 0 {
            let code = Int(slots[slot] &- 1)
            if keys[code] == key {
                guard let value, !isEntry(code, value) else { return UInt16(code) }
            }
            slot = (slot &+ 1) & (slots.count &- 1)
        }
        return nil
    }

    /// Compares a value with an entry that has the same length and the same first eight bytes.
    @inline(__always)
    private mutating func isEntry(_ code: Int, _ value: UnsafeRawBufferPointer) -> Bool {
        let start: Int = ends[code]
        return bytes.withUnsafeBytes { bytes in
            var difference: UInt64 = 0
            var next: Int = 8
            while next < value.count {
                let offset: Int = min(next, value.count &- 8)
                difference |=
                    value.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                    ^ bytes.loadUnaligned(fromByteOffset: start &+ offset, as: UInt64.self)
                next &+= 8
            }
            return difference == 0
        }
    }

    @inline(never)
    private mutating func add(_ key: Key, _ value: UnsafeRawBufferPointer, _ limit: Int) -> UInt16?
    {
        guard count < limit, bytes.count + value.count <= Self.byteCountMax else { return nil }
        keys.append(key)
        bytes.append(contentsOf: value)
        ends.append(bytes.count)
        if count * 4 > slots.count {
            slots = [UInt16](repeating: 0, count: slots.count * 2)
            for code in keys.indices { link(code) }
        } else {
            link(count - 1)
        }
        return UInt16(count - 1)
    }

    private mutating func link(_ code: Int) {
        var slot: Int = firstSlot(of: keys[code])
        while slots[slot] != 0 { slot = (slot + 1) & (slots.count - 1) }
        slots[slot] = UInt16(code + 1)
    }

    /// The values, by their codes.
    func values() throws(ArrowError) -> ArrowArray {
        var buffers: [ArrowBuffer] = [ArrowBuffer(bytes)]
        if case .variable(let width) = StoredLayout(type) {
            var offsets: [UInt8] = []
            for end in ends {
                if width == 4 {
                    offsets.append(littleEndian: Int32(end))
                } else {
                    offsets.append(littleEndian: Int64(end))
                }
            }
            buffers.insert(ArrowBuffer(offsets), at: 0)
        }
        return try ArrowArray(
            type: type, length: count, validity: nil, buffers: buffers, validation: .structure)
    }
}
