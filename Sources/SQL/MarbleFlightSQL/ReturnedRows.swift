internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import MarbleSQLService
internal import NIOCore

/// The results of `RETURNING`, from `get_flight_info`, which runs the statement, until the client fetches them.
///
/// A small result is part of its ticket, so any node can return it. A large one stays on this node for a limited time.
final class ReturnedRows: Sendable {
    /// The first byte of a ticket's handle. The handle of a query is JSON, and begins with neither.
    private enum Kind: UInt8 {
        /// An Arrow IPC stream follows.
        case inline = 0
        /// The ID of a stored result follows.
        case stored = 1
    }

    private static let inlineByteCountMax = 256 << 10
    private static let lifetime = Duration.seconds(300)

    private let stored: RecentValues<String, (rows: ArrowRecordBatch, memory: MemoryReservation)> =
        RecentValues(
            countMax: .max, byteCountMax: 256 << 20)

    /// Returns the handle of a ticket for the rows.
    func add(_ rows: ArrowRecordBatch, in memory: CallerMemory) throws -> ByteBuffer {
        if rows.byteCount <= Self.inlineByteCountMax {
            var handle = ByteBuffer(integer: Kind.inline.rawValue)
            handle.writeImmutableBuffer(try rows.stream())
            return handle
        }
        let id = RandomID.make()
        let reservation = memory.reservation(for: .cursor)
        reservation.force(to: rows.byteCount)
        stored.set((rows, reservation), for: id, byteCount: rows.byteCount)
        stored.shrink(toByteCount: memory.account.limitByteCount / 4)
        Task { [weak self] in
            try? await Task.sleep(for: Self.lifetime)
            self?.stored.remove(id)
        }
        return ByteBuffer(bytes: [Kind.stored.rawValue] + id.utf8)
    }

    /// The rows of a handle; nil if it is the handle of a query.
    func find(_ handle: ByteBuffer) throws -> ArrowRecordBatch? {
        var handle = handle
        switch handle.readInteger(as: UInt8.self).flatMap(Kind.init(rawValue:)) {
        case nil: return nil
        // A copy, which is aligned.
        case .inline:
            return try ArrowRecordBatch(stream: ByteBuffer(bytes: handle.readableBytesView))
        case .stored:
            guard let rows = stored[String(buffer: handle)]?.rows else {
                throw FlightError(
                    .notFound,
                    "the statement has run, but its RETURNING rows have expired or are on another node; don't run it again, but query the table"
                )
            }
            return rows
        }
    }
}
