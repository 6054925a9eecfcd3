internal import Foundation
internal import MarbleArrow
internal import MarbleDB
package import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers
internal import NIOCore

/// What a node's SQL process reads: tables, kept as they are at the moment when a statement begins.
package final class SQLTables: FlightService {
    /// The tables of one statement.
    private enum Opened {
        /// The scope records the scans; it is nil for a query outside a transaction.
        case snapshot(DatabaseState, StatementScope?, SQLService?, system: [String: SystemTable])
        case endpoint(ScanRequest, any SQLHost)
    }

    private struct State {
        var states: [UInt64: Opened] = [:]
        var lastID: UInt64 = 0
        /// The states of each statement, by its token.
        var stateIDs: [String: [UInt64]] = [:]
        /// The only tables of the statements that evaluate expressions, by their tokens.
        var rows: [String: DatabaseState] = [:]
        /// For those of them that evaluate defaults.
        var sequences: [String: any SequenceSource] = [:]
        /// The sources of the statements that are in the SQL process, by their tokens.
        var sources: [String: (source: StatementSource, sql: SQLService)] = [:]
        /// By token: the names that a statement hasn't got. It has an entry too if it may look for tables that it doesn't name.
        var withheld: [String: [String]] = [:]
    }

    private let database: Database
    private let state = NIOLockedValueBox(State())

    init(_ database: Database) { self.database = database }

    /// Lets the SQL process read from a source while `body` runs, by the token that `body` receives.
    func exposing<Result>(
        _ source: StatementSource, of sql: SQLService,
        reading tables: [String], _ body: (_ token: String) async throws -> Result
    ) async throws -> Result {
        let token = "\(UInt64.random(in: .min ... .max))"
        state.withLockedValue { $0.sources[token] = (source, sql) }
        defer { end(token) }
        do { return try await body(token) } catch let error as FlightError
            where error.reason == .tableNotFound
        {
            guard let withheld = state.withLockedValue({ $0.withheld[token] }) else { throw error }
            throw StatementAccess(sql.host).denial(ofReading: tables, withheld: withheld) ?? error
        }
    }

    /// Lets the SQL process read one state, and nothing of the database, while `body` runs.
    func exposing<Result>(
        rows: DatabaseState, sequences: (any SequenceSource)? = nil,
        _ body: (_ token: String) async throws -> Result
    )
        async rethrows -> Result
    {
        let token = "\(UInt64.random(in: .min ... .max))"
        state.withLockedValue { ($0.rows[token], $0.sequences[token]) = (rows, sequences) }
        defer { end(token) }
        return try await body(token)
    }

    /// Releases everything that a statement could read.
    private func end(_ token: String) {
        let closed: [Opened?] = state.withLockedValue { state in
            (state.sources[token], state.withheld[token], state.rows[token]) = (nil, nil, nil)
            state.sequences[token] = nil
            return state.stateIDs.removeValue(forKey: token)?.map {
                state.states.removeValue(forKey: $0)
            } ?? []
        }
        // What they held is freed outside of the lock.
        _ = consume closed
    }

    package func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws {
        switch action.type {
        case SQLStateRequest.openAction:
            let request = try action.body.message(SQLStateRequest.self)
            let reply: SQLState
            do { reply = try await open(request) } catch let error as DatabaseError {
                throw error.status
            }
            let estimated = try request.estimatingScans(of: reply) { try scan($0)?.extent() ?? 0 }
            try await writer.gather(FlightResult(body: try ByteBuffer(message: estimated)))
        case SQLBoundsRequest.action:
            let request = try action.body.message(SQLBoundsRequest.self)
            let bounds: [SQLColumnBounds?]? = try scan(request.scan).map(ColumnSummaries.init)?
                .bounds(of: request.scan.columns, isExact: request.isExact)
            try await writer.gather(FlightResult(body: try ByteBuffer(message: bounds ?? [])))
        case SQLThresholdRequest.action:
            let request = try action.body.message(SQLThresholdRequest.self)
            let value: Data? = try scan(request.scan).map(ColumnSummaries.init)?
                .threshold(of: request.scan, rank: request.rank, isDescending: request.isDescending)
            try await writer.write(
                FlightResult(body: try ByteBuffer(message: value.map { [$0] } ?? [])))
        case SQLSequenceRequest.action:
            let request: SQLSequenceRequest = try action.body.message(SQLSequenceRequest.self)
            let values: [Int64] = try await sequenceUse(of: request.token).next(
                request.count, of: request.name, in: database)
            try await writer.write(
                FlightResult(body: try ByteBuffer(message: values.withUnsafeBytes { Data($0) })))
        case SQLStoredRows.verifyAction:
            let name = String(String(buffer: action.body).split(separator: "/").last ?? "")
            try withStatus { () throws(DatabaseError) in try database.storage.verifyFile(name) }
        default: throw FlightError(.unimplemented, "there is no action \(action.type)")
        }
    }

    private func sequenceUse(of token: String) throws -> SequenceUse {
        let (statement, rows, sequences) = state.withLockedValue {
            ($0.sources[token], $0.rows[token], $0.sequences[token])
        }
        if let statement { return try SequenceUse(statement.source, statement.sql.host) }
        guard let rows, let sequences else { throw SequenceUse.misplaced }
        return SequenceUse(source: sequences, tables: rows.outlines)
    }

    /// The names that the caller may read.
    ///
    /// Another name isn't refused here, because it may be that of a common table expression or of DuckDB's catalog. DuckDB doesn't
    /// get its table, and the refusal replaces DuckDB's error if it misses one.
    private func readable(_ request: SQLStateRequest, of token: String, _ host: any SQLHost)
        -> [String]?
    {
        let names: [String]? = request.tables
        guard !host.access.isUnrestricted else { return names }
        let access = StatementAccess(host)
        let denied: [String]? = names?.filter { !access.allows(.reader, table: $0) }
        if denied?.isEmpty != true || request.wantsCatalog {
            state.withLockedValue {
                if $0.sources[token] != nil { $0.withheld[token] = denied ?? [] }
            }
        }
        let withheld = Set((denied ?? []).map(\.exact))
        return names?.filter { !withheld.contains($0.exact) }
    }

    private func open(_ rows: DatabaseState, for token: String) throws -> SQLState {
        let tables: [SQLState.Table] = rows.outlines.map {
            SQLState.Table(
                name: $0.name, schema: Data(ArrowIPC.encodeEncapsulatedSchema($0.schema)),
                rowCount: $0.rowCount, isCountedByScan: false, hasRemoteRows: false)
        }
        return SQLState(
            id: try add(.snapshot(rows, nil, nil, system: [:]), for: token), index: 0,
            tables: tables)
    }

    func open(_ request: SQLStateRequest) async throws -> SQLState {
        if let token = request.transaction, let rows = state.withLockedValue({ $0.rows[token] }) {
            return try open(rows, for: token)
        }
        guard let token = request.transaction,
            let (source, sql) = state.withLockedValue({ $0.sources[token] })
        else { throw Self.ended }
        let host: any SQLHost = sql.host
        var request: SQLStateRequest = request
        let system = try await systemTables(for: request, from: source, of: sql)
        request.tables?.removeAll { system[$0] != nil }
        request.tables = readable(request, of: token, host)
        // The catalog and the rows are of one moment.
        let names: [String]? = request.wantsCatalog ? nil : request.tables
        let captured: DatabaseState
        var scope: StatementScope?
        switch source {
        case .current: captured = try await host.state(of: names)
        case .definitions: captured = try database.reader.state(of: names)
        case .refresh(let state):
            guard !request.wantsCatalog else {
                throw FlightError(
                    .unimplemented,
                    request.tables == nil
                        ? "a materialized view can't use query_table(), histogram() or histogram_values() in FROM, because they can read any table; name the table itself, or use an ordinary view"
                        : "a materialized view can't read the catalog; use an ordinary view")
            }
            captured = try state.only(names)
        case .scope(let own):
            scope = own
            captured = try await own.snapshot(of: names).only(names)
        case .endpoint(let scan):
            try host.access.require(.reader, table: scan.table, for: "this statement")
            let table = SQLState.Table(
                name: request.tables?.first { $0.lowercased() == scan.table.lowercased() }
                    ?? scan.table,
                schema: Data(
                    ArrowIPC.encodeEncapsulatedSchema(try await host.schema(ofEndpoint: scan))),
                rowCount: 0, isCountedByScan: true, hasRemoteRows: false)
            return SQLState(
                id: try add(.endpoint(scan, host), for: token), index: scan.pinnedIndex ?? 0,
                tables: [table])
        }
        let snapshot: DatabaseState =
            request.wantsCatalog ? try captured.only(request.tables) : captured
        var catalog: SQLCatalog?
        if request.wantsCatalog {
            var builder = CatalogBuilder(sql: sql, countsRemoteRows: request.wantsRowCounts)
            // A statement that is only described needs no columns of views, and binding a view is such a statement.
            if case .definitions = source { builder.rebindsViews = false }
            catalog = try await builder.catalog(of: captured)
        }
        let rows = SnapshotRows(snapshot, of: database)
        let readable: [DatabaseState.TableOutline] = host.access.readableTables(of: snapshot)
        await snapshot.remote?.fetchRowCounts(of: readable.map(\.name))
        let tables = try readable.map { table in
            let (rowCount, isExact) = try rows.knownRowCount(of: table.askedName)
            var opened = SQLState.Table(
                name: table.askedName,
                schema: Data(ArrowIPC.encodeEncapsulatedSchema(table.schema)), rowCount: rowCount,
                isCountedByScan: !isExact || scope?.recordsReads == true,
                hasRemoteRows: snapshot.remote?.hasShards(of: table.name) == true)
            opened.primaryKey = table.primaryKey
            opened.indexedColumns = (table.options.indexes + table.options.unique).flatMap(
                \.columns)
            opened.recordsReads = scope?.recordsReads == true
            if case .refresh = source {
                opened.isLookedUp = !table.primaryKey.isEmpty || !opened.indexedColumns.isEmpty
            } else {
                try opened.note(rowByteCount: rows.meanRowByteCount(of: table.askedName))
            }
            if request.wantsBounds, case let columns = opened.firstBoundedColumns(of: table.schema),
                !columns.isEmpty
            {
                opened.bounds = try? ColumnSummaries(
                    table: table.askedName, snapshot: snapshot, reader: database.reader
                ).bounds(of: columns, isExact: false)
            }
            if request.wantsDefinitions {
                opened.definition = SQLCatalog.Table(table, rowCount: rowCount)
            }
            return opened
        }
        var reply = SQLState(
            id: try add(.snapshot(snapshot, scope, sql, system: system), for: token),
            index: snapshot.index, tables: tables + system.values.map(\.description))
        reply.catalog = catalog
        return reply
    }

    /// Opens the system tables that a statement names, by their stored names.
    private func systemTables(
        for request: SQLStateRequest, from source: StatementSource, of sql: SQLService
    ) async throws -> [String: SystemTable] {
        // A refresh doesn't run with the permissions of the view's readers.
        if case .refresh = source { return [:] }
        let readsRows = if case .definitions = source { false } else { true }
        var tables: [String: SystemTable] = [:]
        for stored in request.tables ?? sql.names.tables where tables[stored] == nil {
            guard let name = SystemTableName.name(ofStored: stored) else { continue }
            var table = try await sql.host.systemTables.open(
                name, for: sql.host.access, readsRows: readsRows, memory: sql.host.memory)
            table.description.name = stored
            if !request.wantsDefinitions { table.description.definition = nil }
            tables[stored] = table
        }
        return tables
    }

    /// Keeps tables open, unless the statement has ended while they were captured: nothing would close them then.
    private func add(_ opened: Opened, for token: String) throws -> UInt64 {
        try state.withLockedValue { state in
            guard state.sources[token] != nil || state.rows[token] != nil else { throw Self.ended }
            state.lastID += 1
            state.states[state.lastID] = opened
            state.stateIDs[token, default: []].append(state.lastID)
            return state.lastID
        }
    }

    private static let ended = FlightError(.cancelled, "the statement has ended")

    package func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        let request = try ticket.bytes.message(SQLScanRequest.self)
        do {
            switch try opened(request) {
            case .snapshot(_, _, _, let system):
                if let table = system[request.table] {
                    return try await table.scan(request, writer)
                }
                try await scan(request)?.write(to: writer)
            case .endpoint(let endpoint, let host):
                let (scan, schema) = try request.narrowing(endpoint, database.schema(of:))
                try await writer.write(FlightData(schema: schema))
                try await host.scan(scan) {
                    try await writer.write(FlightData(batch: $0))
                }
            }
        } catch let error as DatabaseError {
            throw error.status
        }
    }

    private func scan(_ request: SQLScanRequest) throws(FlightError) -> SQLTableScan? {
        guard case .snapshot(let snapshot, let scope, let sql, let system) = try opened(request),
            system[request.table] == nil
        else { return nil }
        return SQLTableScan(
            request: request, snapshot: snapshot, database: database, scope: scope, sql: sql)
    }

    private func opened(_ request: SQLScanRequest) throws(FlightError) -> Opened {
        guard let opened = state.withLockedValue({ $0.states[request.state] }) else {
            throw FlightError(.notFound, "the state \(request.state) isn't open")
        }
        return opened
    }
}
