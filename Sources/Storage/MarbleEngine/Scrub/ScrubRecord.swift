internal import MarbleEnvironment
internal import NIOCore

/// Something that a pass verifies in one step. A pass takes them in ascending order.
enum ScrubItem: Comparable, Hashable, Sendable {
    case rootSnapshot
    case shardSnapshot(Int)
    case logSegment(UInt64)
    /// With its index files.
    case tableFile(String)
}

/// What a node stores about its scrubbing, so that a restart neither repeats nor postpones a pass.
///
/// It is only a hint: without an intact record, the node behaves as if it had never scrubbed.
struct ScrubRecord: Equatable, Sendable {
    static let fileName: String = "scrub"

    /// When the last complete pass ended, in microseconds since 1970; 0 if there was none.
    var endTime: Int64 = 0
    /// The last item that an unfinished pass has verified.
    var position: ScrubItem?

    var encoded: [UInt8] {
        let (kind, text): (UInt8, String) =
            switch position {
            case nil: (0, "")
            case .rootSnapshot?: (1, "")
            case .shardSnapshot(let shard)?: (2, String(shard))
            case .logSegment(let number)?: (3, String(number))
            case .tableFile(let name)?: (4, name)
            }
        var body = ByteBuffer()
        body.writeMultipleIntegers(endTime, kind, endianness: .little)
        body.writeString(text)
        return Array(buffer: ByteBuffer(integer: Self.checksum(body), endianness: .little))
            + body.readableBytesView
    }

    private static func checksum(_ body: ByteBuffer) -> UInt32 {
        body.withUnsafeReadableBytes { CRC32C.checksum($0) }
    }
}

extension ScrubRecord {
    init?(decoding bytes: [UInt8]) {
        var body = ByteBuffer(bytes: bytes)
        guard let stored: UInt32 = body.readInteger(endianness: .little),
            stored == Self.checksum(body),
            let (time, kind) = body.readMultipleIntegers(
                endianness: .little, as: (Int64, UInt8).self)
        else { return nil }
        let text = String(buffer: body)
        endTime = time
        switch kind {
        case 1: position = .rootSnapshot
        case 2: position = Int(text).map(ScrubItem.shardSnapshot)
        case 3: position = UInt64(text).map(ScrubItem.logSegment)
        case 4: position = .tableFile(text)
        default: position = nil
        }
    }
}
