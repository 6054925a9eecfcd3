internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The statements that clients have prepared.
///
/// A handle has the statement's text, so that other nodes, and this one after its next start, know it as well: programs keep
/// statements for as long as their connections, which outlive a node's process. A statement of a transaction ends with that.
final class PreparedStatements: Sendable {
    /// The size of the parameters that can be bound to a statement until it runs.
    static let parameterByteCountMax = 64 << 20
    /// Clients send the handle with each call.
    private static let textByteCountMax = 16 << 10

    /// By the IDs that their handles begin with. A closed statement is nil.
    private let statements: RecentValues<String, SQLTicket?>
    /// Large statements and parameters are kept apart, so that they don't evict the small ones of other clients.
    private let largeStatements: RecentValues<String, SQLTicket?>

    /// The large statements that were just bound. They hold reservations, and can't be evicted before their next use.
    private let pending: NIOLockedValueBox<[String: Pending]> = NIOLockedValueBox([:])

    private final class Pending: Sendable {
        let ticket: SQLTicket
        private let reservation: MemoryReservation
        private let expiry: Task<Void, any Error>

        init(
            _ ticket: SQLTicket, _ reservation: MemoryReservation,
            expire: @escaping @Sendable () -> Void
        ) {
            (self.ticket, self.reservation) = (ticket, reservation)
            expiry = Task.detached {
                try await Task.sleep(for: .seconds(30))
                expire()
            }
        }

        deinit { expiry.cancel() }
    }

    /// Clients may never close their statements, so these are a cache of a fixed size instead of reservations.
    init(accountByteCount: Int) {
        statements = RecentValues(
            countMax: 10_000, byteCountMax: min(accountByteCount / 32, 256 << 20))
        largeStatements = RecentValues(
            countMax: 10_000, byteCountMax: min(accountByteCount / 8, 256 << 20))
    }

    /// Keeps a statement, and returns the handle that it is known by.
    func add(_ ticket: SQLTicket) -> ByteBuffer {
        let id = RandomID.make()
        keep(ticket, as: id[...])
        let isPortable =
            ticket.transaction == nil && ticket.sql.utf8.count <= Self.textByteCountMax
        return ByteBuffer(string: isPortable ? "\(id) \(ticket.sql)" : id)
    }

    private func keep(_ ticket: SQLTicket?, as id: Substring) {
        pending.withLockedValue { if !$0.isEmpty { $0[String(id)] = nil } }
        let byteCount = (ticket?.sql.utf8.count ?? 0) + (ticket?.parameters?.byteCount ?? 0)
        let (key, isLarge) = (String(id), byteCount > 2 * Self.textByteCountMax)
        (isLarge ? largeStatements : statements).set(ticket, for: key, byteCount: byteCount)
        (isLarge ? statements : largeStatements).remove(key)
    }

    /// The ID of a handle, and its text if it has one; nothing of what is no handle.
    private static func parts(of handle: ByteBuffer) -> [Substring] {
        let parts = String(buffer: handle).split(separator: " ", maxSplits: 1)
        return parts.first.map { RandomID.isValid(String($0)) } == true ? parts : []
    }

    func remove(_ handle: ByteBuffer) {
        if let id = Self.parts(of: handle).first { keep(nil, as: id) }
    }

    func bind(_ parameters: ArrowRecordBatch?, to handle: ByteBuffer, in memory: CallerMemory)
        throws(FlightError)
    {
        var ticket = try find(handle)
        ticket.parameters = parameters
        let (id, byteCount) = (Self.parts(of: handle)[0], parameters?.byteCount ?? 0)
        guard byteCount > Self.textByteCountMax else { return keep(ticket, as: id) }
        let reservation = try memory.reserve(byteCount + ticket.sql.utf8.count, for: .parameters)
        keep(ticket, as: id)
        let key = String(id)
        let entry = Pending(ticket, reservation) { [pending] in
            pending.withLockedValue { $0[key] = nil }
        }
        pending.withLockedValue { $0[key] = entry }
    }

    func find(_ handle: ByteBuffer) throws(FlightError) -> SQLTicket {
        let parts = Self.parts(of: handle)
        let statement = parts.first.flatMap { id -> SQLTicket?? in
            let key = String(id)
            if let bound = pending.withLockedValue({ $0.removeValue(forKey: key) }) {
                return .some(bound.ticket)
            }
            if let small = statements.use(key) { return .some(small) }
            return largeStatements.use(key)
        }
        if case let ticket?? = statement { return ticket }
        guard statement == nil, parts.count == 2 else {
            throw FlightError(
                .notFound, "the prepared statement is unknown on this node; prepare it again",
                reason: .preparedStatementNotFound)
        }
        let ticket = SQLTicket(sql: String(parts[1]))
        keep(ticket, as: parts[0])
        return ticket
    }
}
