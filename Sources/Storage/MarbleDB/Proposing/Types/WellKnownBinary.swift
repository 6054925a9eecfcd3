/// Checks the structure of a geometry in ISO well-known binary.
struct WellKnownBinary {
    private let bytes: UnsafeRawBufferPointer
    private var position: Int = 0
    private var isLittleEndian: Bool = true

    /// DuckDB reads no deeper collections.
    private static let depthMax: Int = 16

    static func isValid(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var reader = WellKnownBinary(bytes: bytes)
        return reader.takeGeometry(depth: 1, expecting: nil) && reader.position == bytes.count
    }

    /// - Parameter expected: the code that the parts of a multi-geometry must have.
    private mutating func takeGeometry(depth: Int, expecting expected: Int?) -> Bool {
        guard depth <= Self.depthMax, position < bytes.count, bytes[position] <= 1 else {
            return false
        }
        isLittleEndian = bytes[position] == 1
        position += 1
        guard let code = takeNumber(), code < 4000, expected ?? code == code else { return false }
        let pointByteCount: Int = [16, 24, 24, 32][code / 1000]
        if code % 1000 == 1 { return skip(pointByteCount) }
        guard let count = takeNumber() else { return false }
        switch code % 1000 {
        case 2: return skip(count * pointByteCount)
        case 3:
            return (0..<count).allSatisfy { _ in
                guard let pointCount = takeNumber() else { return false }
                return skip(pointCount * pointByteCount)
            }
        case 4...7:
            let part: Int? = code % 1000 == 7 ? nil : code - 3
            return (0..<count).allSatisfy { _ in takeGeometry(depth: depth + 1, expecting: part) }
        default: return false
        }
    }

    private mutating func takeNumber() -> Int? {
        guard skip(4) else { return nil }
        let raw: UInt32 = bytes.loadUnaligned(fromByteOffset: position - 4, as: UInt32.self)
        return Int(isLittleEndian ? UInt32(littleEndian: raw) : UInt32(bigEndian: raw))
    }

    private mutating func skip(_ byteCount: Int) -> Bool {
        guard byteCount <= bytes.count - position else { return false }
        position += byteCount
        return true
    }
}
