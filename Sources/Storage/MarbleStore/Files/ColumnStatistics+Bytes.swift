import MarbleArrow
import MarbleQuery

/// What a file's index says of a column in a batch: how many nulls there are (UInt32), then the least and the greatest
/// value's key bytes, each behind its byte count (UInt16), which is 65535 where nothing is known.
extension ColumnStatistics {
    private static let unknown = UInt16.max

    func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(nullCount))
        for bound in [minimum, maximum] {
            guard let bound, bound.count < Self.unknown else {
                bytes.append(littleEndian: Self.unknown)
                continue
            }
            bytes.append(littleEndian: UInt16(bound.count))
            bytes += bound
        }
    }

    /// Nil if the bytes end too early.
    init?(reading bytes: ArrowBuffer, at position: inout Int, rowCount: Int) {
        func number<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type) -> Number? {
            let byteCount = MemoryLayout<Number>.size
            guard byteCount <= bytes.count - position else { return nil }
            defer { position += byteCount }
            return bytes.slice(offset: position, count: byteCount).load(type, at: 0)
        }
        func bound() -> [UInt8]?? {
            guard let byteCount = number(UInt16.self) else { return nil }
            if byteCount == Self.unknown { return .some(nil) }
            guard Int(byteCount) <= bytes.count - position else { return nil }
            defer { position += Int(byteCount) }
            return bytes.slice(offset: position, count: Int(byteCount)).bytes
        }
        guard let nullCount = number(UInt32.self), let minimum = bound(), let maximum = bound()
        else { return nil }
        self.init(
            minimum: minimum, maximum: maximum, nullCount: Int(nullCount), rowCount: rowCount)
    }
}
