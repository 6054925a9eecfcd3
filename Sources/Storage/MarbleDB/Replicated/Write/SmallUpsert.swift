import MarbleArrow
import MarbleArrowNIO
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

/// An entry that `UpsertJoiner` can apply together with others: an unconditional upsert of a few rows to one shard.
struct SmallUpsert {
    let index: RaftIndex
    let origin: WriteSequencer.Origin
    /// 0 for an ordinary table.
    private(set) var shard: Int = 0
    /// The command that has the rows; empty if this node doesn't have the shard.
    private(set) var bytes: ArrowBuffer
    /// Where the Arrow message is in `bytes`.
    private(set) var header: Range<Int>
    private(set) var body: Range<Int>
    /// The size that the entry of a partitioned table records for its piece.
    private(set) var recordedSize: ArrowMessageJoiner.Size?

    /// A table keeps larger batches without copying them.
    private static let byteCountMax: Int = 32 << 10

    /// A quick first test: the table and the row count of an entry that may be a small upsert.
    @inline(__always)
    static func peek(_ entry: borrowing RaftEntry) -> (tableID: UInt64, rowCount: Int)? {
        guard entry.kind == .command, entry.attachments.count <= 1 else { return nil }
        return entry.payload.withUnsafeReadableBytes(peek(command:))
    }

    private static func peek(command bytes: UnsafeRawBufferPointer) -> (
        tableID: UInt64, rowCount: Int
    )? {
        let flags: UInt8 = CommandFormat.piecesFlag | CommandFormat.retriesRefusedFlag
        guard (CommandFormat.prefixByteCount...byteCountMax).contains(bytes.count),
            bytes[CommandFormat.operationOffset] == CommandOperation.upsert.rawValue,
            bytes[CommandFormat.layoutOffset] & ~flags == BatchLayout.allColumns.rawValue,
            bytes[CommandFormat.partOffset] == 0
        else { return nil }
        let tableID = bytes.loadUnaligned(
            fromByteOffset: CommandFormat.tableIDOffset, as: UInt64.self)
        let rowCount = bytes.loadUnaligned(
            fromByteOffset: CommandFormat.rowCountOffset, as: UInt32.self)
        return (UInt64(littleEndian: tableID), Int(UInt32(littleEndian: rowCount)))
    }

    @inline(__always)
    private static func prefix(of bytes: ArrowBuffer, for table: Table, hasPieces: Bool)
        -> CommandDecoder.Prefix?
    {
        guard bytes.withUnsafeBytes(peek(command:))?.tableID == table.writeID,
            let prefix = try? CommandDecoder.prefix(of: bytes), prefix.hasPieces == hasPieces,
            prefix.condition == nil
        else { return nil }
        return prefix
    }

    /// Nil for any other entry. Only whoever applies entries may call it.
    @inline(__always)
    init?(_ entry: borrowing RaftEntry, to table: Table) {
        let command = ArrowBuffer(entry.payload)
        guard entry.kind == .command,
            let prefix = Self.prefix(of: command, for: table, hasPieces: table.partitioned != nil)
        else { return nil }
        var session: String?
        do { session = try CommandDecoder.session(prefix, command) } catch { return nil }
        index = entry.index
        origin = .init(streamID: prefix.streamID, session: session, sequence: prefix.sequence)
        (bytes, header, body) = (command, prefix.header, prefix.body)
        guard let store = table.partitioned else { return }
        guard entry.attachments.count == (body.isEmpty ? 1 : 0), prefix.rowCount > 0,
            let summary = BatchPieces.Summary(
                command.slice(offset: header.lowerBound, count: header.count)),
            summary.shardCount == store.shardCount
        else { return nil }
        recordedSize = .init(rowCount: prefix.rowCount, byteCount: summary.byteCount)
        if !body.isEmpty {
            // The body must be exactly one inlined piece, after its length.
            guard body.count > 8, body.count.isMultiple(of: 8),
                command.load(UInt64.self, at: body.lowerBound / 8) == body.count - 8
            else { return nil }
            bytes = command.slice(offset: body.lowerBound + 8, count: body.count - 8)
        } else if let missing = RaftLink.shard(ofPlaceholder: entry.attachments[0]) {
            guard missing < summary.shardCount, !store.isFollowing(missing) else { return nil }
            (shard, bytes) = (missing, .empty)
            return
        } else {
            bytes = ArrowBuffer(entry.attachments[0])
        }
        guard let piece = Self.prefix(of: bytes, for: table, hasPieces: false), piece.text.isEmpty,
            piece.sequence < summary.shardCount, store.holds(Int(piece.sequence))
        else { return nil }
        (shard, header, body) = (Int(piece.sequence), piece.header, piece.body)
    }
}
