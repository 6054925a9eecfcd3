internal import MarbleDB
internal import NIOCore

/// The piece in the body of a record. It is read as `docs/formats/commands.md` specifies, independently of the decoder under test.
struct InlinedPiece {
    let shard: Int
    let payload: ByteBuffer

    /// Nil if the record, which must be without its trailer, has no piece.
    init?(record: ByteBuffer) {
        var body: ByteBuffer = record
        // The body of an envelope is the command inside it.
        for operation in CommandOperation.all(in: record) {
            body = Self.body(of: body, operation)
        }
        guard let piece = body.readLengthPrefixedSlice(endianness: .little, as: UInt64.self)
        else { return nil }
        (shard, payload) = (Self.field(UInt64.self, at: Self.sequenceOffset, of: piece), piece)
    }

    private static let headerByteCountOffset: Int = 4
    private static let sequenceOffset: Int = 16
    private static let textByteCountOffset: Int = 28
    private static let prefixByteCount: Int = 32

    private static func body(of command: ByteBuffer, _ operation: CommandOperation) -> ByteBuffer {
        let version: Int = field(UInt8.self, at: 0, of: command)
        var start: Int = prefixByteCount
        // The stream, the condition, and the given columns. A record has no part number.
        if version >= 2 { start += 8 }
        if version >= 3 { start += 16 + 8 * field(UInt64.self, at: start + 8, of: command) }
        if operation == .merge { start += 8 + 8 * field(UInt64.self, at: start, of: command) }
        for offset in [textByteCountOffset, headerByteCountOffset] {
            start += (field(UInt32.self, at: offset, of: command) + 7) / 8 * 8
        }
        return ByteBuffer(command.readableBytesView.dropFirst(start))
    }

    private static func field<Number: FixedWidthInteger>(
        _ type: Number.Type, at offset: Int, of command: ByteBuffer
    ) -> Int {
        Int(
            command.getInteger(at: command.readerIndex + offset, endianness: .little, as: type) ?? 0
        )
    }
}
