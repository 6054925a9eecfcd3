internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLService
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

    func bind(_ parameters: ArrowRecordBatch?, to handle: ByteBuffer) throws(FlightError) {
        var ticket = try find(handle)
        ticket.parameters = parameters
        keep(ticket, as: Self.parts(of: handle)[0])
    }

    func find(_ handle: ByteBuffer) throws(FlightError) -> SQLTicket {
        let parts = Self.parts(of: handle)
        let statement = parts.first.flatMap { id -> SQLTicket?? in
            if let small = statements.use(String(id)) { return .some(small) }
            return largeStatements.use(String(id))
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
