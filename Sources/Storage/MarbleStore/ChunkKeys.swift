import MarbleArrow

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The key of each row of a chunk, as bytes that compare as the keys do.
struct ChunkKeys: Sendable, Equatable {
    private let bytes: [UInt8]
    /// How long each key is, if all are of equal length; else 0.
    private let width: Int
    /// Where each key ends, if they differ in length.
    private let ends: [UInt32]
    let count: Int

    /// The keys of a batch's rows. Traps on a null: whoever lets a batch in has checked that.
    init(of batch: ArrowRecordBatch, columns positions: [Int]) {
        let columns = positions.map { batch.columns[$0] }
        if batch.rowCount > 0, let keys = Self.fixedWidthKeys(of: columns) {
            self.init(bytes: keys.bytes, width: keys.width, ends: [], count: batch.rowCount)
            return
        }
        var builder = ChunkKeysBuilder()
        builder.reserve(rowCount: batch.rowCount)
        if columns.count == 1 {
            let column = columns[0]
            for row in 0..<batch.rowCount {
                column.appendKeyBytes(row, to: &builder.bytes)
                builder.endKey()
            }
        } else {
            for row in 0..<batch.rowCount {
                for column in columns { column.appendKeyBytes(row, to: &builder.bytes) }
                builder.endKey()
            }
        }
        self = builder.finish()
    }

    /// Encodes keys a column at a time; nil unless all columns have a fixed width.
    private static func fixedWidthKeys(of columns: [ArrowArray]) -> (bytes: [UInt8], width: Int)? {
        guard columns.count > 1 else { return columns.first?.fixedWidthKeys }
        guard columns.allSatisfy({ $0.type.byteWidth != nil }) else { return nil }
        let parts: [(bytes: [UInt8], width: Int)] = columns.compactMap(\.fixedWidthKeys)
        let (rowCount, width): (Int, Int) = (columns[0].length, parts.reduce(0) { $0 + $1.width })
        guard parts.count == columns.count, width > 0 else { return nil }
        let bytes = [UInt8](unsafeUninitializedCapacity: rowCount * width) { buffer, count in
            guard var target = UnsafeMutableRawPointer(buffer.baseAddress) else { return }
            for part in parts {
                part.bytes.withUnsafeBytes { bytes in
                    guard let source = bytes.baseAddress else { return }
                    @inline(__always) func copy(_ byteCount: Int) {
                        for row in 0..<rowCount {
                            (target + row &* width).copyMemory(
                                from: source + row &* byteCount, byteCount: byteCount)
                        }
                    }
                    // A constant size makes each copy one instruction.
                    switch part.width {
                    case 4: copy(4)
                    case 8: copy(8)
                    default: copy(part.width)
                    }
                }
                target += part.width
            }
            count = rowCount * width
        }
        return (bytes, width)
    }

    /// Keys that are given as their bytes.
    init(_ keys: [[UInt8]]) {
        var builder = ChunkKeysBuilder()
        for key in keys {
            builder.bytes += key
            builder.endKey()
        }
        self = builder.finish()
    }

    init(bytes: [UInt8], width: Int, ends: [UInt32], count: Int) {
        self.bytes = bytes
        self.width = width
        self.ends = ends
        self.count = count
    }

    /// The same keys in another order.
    ///
    /// - Parameter rows: which key comes at each place.
    func inOrder(_ rows: [UInt32]) -> ChunkKeys {
        guard width == 8 else {
            var builder = ChunkKeysBuilder()
            for row in rows { builder.append(self, row: Int(row)) }
            return builder.finish()
        }
        let ordered = [UInt8](unsafeUninitializedCapacity: rows.count * width) { target, count in
            let target = UnsafeMutableRawBufferPointer(target)
            bytes.withUnsafeBytes { bytes in
                for (position, row) in rows.enumerated() {
                    let key = bytes.loadUnaligned(fromByteOffset: Int(row) * 8, as: UInt64.self)
                    target.storeBytes(of: key, toByteOffset: position * 8, as: UInt64.self)
                }
            }
            count = rows.count * width
        }
        return ChunkKeys(bytes: ordered, width: width, ends: [], count: rows.count)
    }

    var byteCount: Int {
        bytes.count + ends.count * MemoryLayout<UInt32>.size
    }

    @inline(__always)
    func range(_ row: Int) -> Range<Int> {
        if width > 0 { return row * width..<(row + 1) * width }
        let start = row == 0 ? 0 : Int(ends[row - 1])
        return start..<Int(ends[row])
    }

    @inline(__always)
    func withKey<Result, Failure: Error>(
        _ row: Int, _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let range = range(row)
        return try bytes.withUnsafeBufferPointer { (bytes) throws(Failure) in
            try body(UnsafeRawBufferPointer(UnsafeBufferPointer(rebasing: bytes[range])))
        }
    }

    /// The key's first eight bytes as a number that compares as they do; short keys are padded with
    /// zeroes.
    @inline(__always)
    func prefix(_ row: Int) -> UInt64 {
        withKey(row) { Self.prefix(of: $0) }
    }

    @inline(__always)
    static func prefix(of key: UnsafeRawBufferPointer) -> UInt64 {
        if key.count >= 8 { return UInt64(bigEndian: key.loadUnaligned(as: UInt64.self)) }
        var prefix: UInt64 = 0
        for byte in key { prefix = prefix << 8 | UInt64(byte) }
        return key.isEmpty ? 0 : prefix << UInt64(64 - 8 * key.count)
    }

    /// Calls `body` with each of some rows and its `prefix`.
    @inline(__always)
    func forEachPrefix(in rows: Range<Int>, _ body: (Int, UInt64) -> Void) {
        guard width >= 8 else {
            for row in rows { body(row, prefix(row)) }
            return
        }
        precondition(rows.lowerBound >= 0 && rows.upperBound <= count, "no such keys")
        bytes.withUnsafeBytes { bytes in
            for row in rows {
                let key = bytes.loadUnaligned(fromByteOffset: row * width, as: UInt64.self)
                body(row, UInt64(bigEndian: key))
            }
        }
    }

    /// The range of the keys' prefixes. Traps if there is no key.
    var prefixes: ClosedRange<UInt64> {
        precondition(count > 0, "no keys have no range")
        var (lowest, highest) = (UInt64.max, UInt64.min)
        forEachPrefix(in: 0..<count) { _, prefix in
            lowest = min(lowest, prefix)
            highest = max(highest, prefix)
        }
        return lowest...highest
    }

    /// Whether each key comes behind the one before.
    var areAscending: Bool {
        if width == 8 {
            var last: UInt64?
            var isAscending = true
            forEachPrefix(in: 0..<count) { _, prefix in
                if let last { isAscending = isAscending && last < prefix }
                last = prefix
            }
            return isAscending
        }
        return (1..<max(count, 1)).allSatisfy { row in
            withKey(row - 1) { last in withKey(row) { Self.compare(last, $0) < 0 } }
        }
    }

    /// Whether the first eight bytes tell any two keys apart.
    var havePrefixOnly: Bool { (1...8).contains(width) }

    /// Whether one key sorts before another: negative, zero or positive as `memcmp`.
    @inline(__always)
    static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        let shared = min(left.count, right.count)
        if shared > 0, let leftBase = left.baseAddress, let rightBase = right.baseAddress {
            let order = memcmp(leftBase, rightBase, shared)
            if order != 0 { return Int(order) }
        }
        return left.count - right.count
    }

    /// A 32-bit hash of a key.
    @inline(__always)
    func hash(_ row: Int, seed: UInt64) -> UInt32 {
        let hash = withKey(row) { Self.hash($0, seed: seed) }
        return UInt32(truncatingIfNeeded: hash ^ hash >> 32)
    }

    /// The hashes of some keys.
    func hashes(_ rows: Range<Int>, seed: UInt64) -> [UInt32] {
        rows.map { hash($0, seed: seed) }
    }

    /// The hash that files' filters are made of: the same in all versions.
    @inline(__always)
    func storedHash(_ row: Int) -> UInt64 {
        withKey(row) { Self.storedHash(of: $0) }
    }

    @inline(__always)
    static func storedHash(of key: UnsafeRawBufferPointer) -> UInt64 {
        hash(key, seed: 0x4D61_7262_6C65_4442)
    }

    /// Multiplies and folds, eight bytes at a time.
    @inline(__always)
    private static func hash(_ key: UnsafeRawBufferPointer, seed: UInt64) -> UInt64 {
        var state = seed ^ UInt64(truncatingIfNeeded: key.count)
        var offset = 0
        while key.count - offset >= 8 {
            let word = UInt64(
                littleEndian: key.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            state = mix(state ^ word, 0x9E37_79B9_7F4A_7C15)
            offset += 8
        }
        var rest: UInt64 = 0
        while offset < key.count {
            rest = rest << 8 | UInt64(key[offset])
            offset += 1
        }
        return mix(state ^ rest, 0xD6E8_FEB8_6659_FD93)
    }

    @inline(__always)
    private static func mix(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let product = left.multipliedFullWidth(by: right)
        return product.high ^ product.low
    }
}

/// Gathers keys, one after the other.
struct ChunkKeysBuilder {
    /// The bytes of the keys; append one key's bytes, then call `endKey`.
    var bytes: [UInt8] = []
    private var ends: [UInt32] = []
    private var width = 0
    private var count = 0
    private var lastEnd = 0
    private var sameWidth = true

    init() {}

    mutating func reserve(rowCount: Int) {
        bytes.reserveCapacity(rowCount * 8)
    }

    @inline(__always)
    mutating func endKey() {
        let length = bytes.count - lastEnd
        if count == 0 { width = length }
        if sameWidth && (length != width || width == 0) { spell() }
        lastEnd = bytes.count
        count += 1
        if !sameWidth { ends.append(UInt32(lastEnd)) }
    }

    mutating func append(_ keys: ChunkKeys, row: Int) {
        keys.withKey(row) { bytes.append(contentsOf: $0) }
        endKey()
    }

    /// From here on ends are written down, as lengths differ.
    private mutating func spell() {
        sameWidth = false
        ends = (0..<count).map { UInt32(($0 + 1) * width) }
    }

    consuming func finish() -> ChunkKeys {
        ChunkKeys(bytes: bytes, width: sameWidth ? width : 0, ends: ends, count: count)
    }
}
