internal import Foundation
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
    private struct Statement {
        /// nil once it is closed.
        var ticket: SQLTicket?
        var lastUse: UInt64

        var byteCount: Int { (ticket?.sql.utf8.count ?? 0) + (ticket?.parameters?.byteCount ?? 0) }
    }

    private struct State {
        /// By the IDs that their handles begin with.
        var statements: [Substring: Statement] = [:]
        var useCount: UInt64 = 0
        /// The sum of the statements' sizes.
        var byteCount = 0
    }

    /// The size of the parameters that can be bound to a statement until it runs.
    static let parameterByteCountMax = 64 << 20
    /// Past either limit, the least recently used statements are evicted.
    private static let countMax = 10_000
    private static let byteCountMax = 256 << 20
    /// Clients send the handle with each call.
    private static let textByteCountMax = 16 << 10

    private let state = NIOLockedValueBox(State())

    /// Keeps a statement, and returns the handle that it is known by.
    func add(_ ticket: SQLTicket) -> ByteBuffer {
        let id = RandomID.make()
        keep(ticket, as: id[...])
        let isPortable =
            ticket.transaction == nil && ticket.sql.utf8.count <= Self.textByteCountMax
        return ByteBuffer(string: isPortable ? "\(id) \(ticket.sql)" : id)
    }

    private func keep(_ ticket: SQLTicket?, as id: Substring) {
        state.withLockedValue { state in
            state.useCount += 1
            let statement = Statement(ticket: ticket, lastUse: state.useCount)
            let replaced = state.statements.updateValue(statement, forKey: id)
            state.byteCount += statement.byteCount - (replaced?.byteCount ?? 0)
            guard state.statements.count > Self.countMax || state.byteCount > Self.byteCountMax
            else { return }
            // Evicting an eighth at once amortizes the sort.
            let oldestFirst = state.statements.sorted { $0.value.lastUse < $1.value.lastUse }
            for (id, evicted) in oldestFirst.dropLast()
            where state.statements.count > Self.countMax / 8 * 7
                || state.byteCount > Self.byteCountMax / 8 * 7
            {
                state.statements[id] = nil
                state.byteCount -= evicted.byteCount
            }
        }
    }

    /// The ID of a handle, and its text if it has one; nothing of what is no handle.
    private static func parts(of handle: ByteBuffer) -> [Substring] {
        let parts = String(buffer: handle).split(separator: " ", maxSplits: 1)
        return parts.first.map { UUID(uuidString: String($0)) != nil } == true ? parts : []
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
        let statement = state.withLockedValue { state -> Statement? in
            guard let id = parts.first else { return nil }
            state.useCount += 1
            state.statements[id]?.lastUse = state.useCount
            return state.statements[id]
        }
        if let ticket = statement?.ticket { return ticket }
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
