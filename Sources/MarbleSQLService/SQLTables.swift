internal import Foundation
internal import MarbleArrow
internal import MarbleDB
package import MarbleFlight
internal import MarbleSQL
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// What a node's SQL process reads: tables, kept as they are at the moment when a statement begins.
package final class SQLTables: FlightService {
    /// The tables of one statement.
    private struct Opened {
        var tables: DatabaseState
        /// Records the scans; nil for a query outside a transaction.
        var scope: StatementScope?
    }

    private struct State {
        var states: [UInt64: Opened] = [:]
        var lastID: UInt64 = 0
        /// The scopes of the statements that are in the SQL process, by their tokens.
        var scopes: [String: StatementScope] = [:]
    }

    private let database: Database
    private let state = NIOLockedValueBox(State())

    init(_ database: Database) { self.database = database }

    /// Lets the SQL process read through a scope while `body` runs.
    func exposing<Result>(
        _ scope: StatementScope?, _ body: () async throws -> Result
    ) async rethrows -> Result {
        guard let scope else { return try await body() }
        state.withLockedValue { $0.scopes[scope.token] = scope }
        defer { state.withLockedValue { $0.scopes[scope.token] = nil } }
        return try await body()
    }

    /// Lets go of all states: the process that asked for them has ended.
    package func closeAll() {
        let states = state.withLockedValue { state in
            defer { state.states = [:] }
            return state.states
        }
        // What they held is freed outside of the lock.
        _ = consume states
    }

    package func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws {
        switch action.type {
        case SQLStateRequest.openAction:
            let reply = try open(try action.body.decoded(SQLStateRequest.self))
            try await writer.write(FlightResult(body: try ByteBuffer(json: reply)))
        case SQLStateRequest.closeAction:
            let id = try action.body.decoded(UInt64.self)
            let closed = state.withLockedValue { $0.states.removeValue(forKey: id) }
            _ = consume closed
        default: throw FlightError(.unimplemented, "there is no action \(action.type)")
        }
    }

    private func open(_ request: SQLStateRequest) throws -> SQLState {
        let scope = request.transaction.flatMap { token in
            state.withLockedValue { $0.scopes[token] }
        }
        guard scope != nil || request.transaction == nil else {
            throw FlightError(.cancelled, "the statement has ended")
        }
        let opened: DatabaseState
        do {
            opened =
                try scope?.snapshot(of: request.tables).only(request.tables)
                ?? database.state(of: request.tables)
        } catch let error as DatabaseError {
            throw error.status
        }
        let id = state.withLockedValue { state in
            state.lastID += 1
            state.states[state.lastID] = Opened(tables: opened, scope: scope)
            return state.lastID
        }
        return SQLState(
            id: id, index: opened.index,
            tables: opened.outlines.map { table in
                SQLState.Table(
                    name: table.askedName,
                    schema: Data(ArrowIPC.encodeEncapsulatedSchema(table.schema)),
                    rowCount: table.rowCount, isCountedByScan: scope?.recordsReads ?? false)
            })
    }

    package func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        let request = try ticket.bytes.decoded(SQLScanRequest.self)
        guard let opened = state.withLockedValue({ $0.states[request.state] }) else {
            throw FlightError(.notFound, "the state \(request.state) isn't open")
        }
        do {
            // A condition that doesn't fit the table's columns counts as none, both here and in the scan.
            opened.scope?.recordScan(
                of: try opened.tables.outline(of: request.table), condition: request.condition)
            let scan = try scan(request, of: opened.tables)
            try await writer.write(FlightData(schema: scan.schema))
            while let (batch, place) = try scan.nextStored() {
                guard let place, let directory = database.tableDirectory else {
                    try await writer.write(FlightData(batch: batch))
                    continue
                }
                // The state keeps the file where it is.
                let rows = SQLStoredRows(
                    path: "\(directory)/\(place.file)", batch: place.batch, row: place.row,
                    rowCount: batch.rowCount)
                try await writer.write(FlightData(appMetadata: try ByteBuffer(json: rows)))
            }
        } catch let error as DatabaseError {
            throw error.status
        }
    }

    private func scan(
        _ request: SQLScanRequest, of opened: DatabaseState
    ) throws(DatabaseError) -> TableScan {
        var scan = ScanRequest(table: request.table)
        scan.columns = request.columns
        scan.isUnordered = true
        scan.condition = request.condition
        scan.isConditionLoose = true
        do throws(DatabaseError) {
            return try database.scan(scan, of: opened)
        } catch  where scan.condition != nil && error.code == .invalidArgument {
            // It only says which rows may be left out, and DuckDB may mean something else by it than a ticket does.
            scan.condition = nil
            return try database.scan(scan, of: opened)
        }
    }
}
