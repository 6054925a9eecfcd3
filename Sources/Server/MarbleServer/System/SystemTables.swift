internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// Serves the system flights as the SQL tables of the schema `marble`.
struct SystemTables: SystemTableSource {
    let observations: NodeObservations

    var activity: any ActivitySource { observations.activity }

    func definitions(for access: TableAccess) -> [SQLCatalog.Table] {
        SystemFlight.allCases.filter { $0.isReadable(with: access) }.map(Self.definition)
    }

    private static func definition(of flight: SystemFlight) -> SQLCatalog.Table {
        SQLCatalog.Table(
            name: SQLCatalog.Name(schema: SystemTableName.schema, name: flight.rawValue),
            schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(flight.schema)), primaryKey: [],
            rowCount: 0)
    }

    func open(_ name: String, for access: TableAccess, readsRows: Bool, memory: CallerMemory)
        async throws -> SystemTable
    {
        let shown = JSONValue.quoted("\(SystemTableName.schema).\(name)")
        guard let flight = SystemFlight(rawValue: name) else {
            throw FlightError(
                .notFound,
                "there is no system table \(shown); SHOW TABLES FROM \(SystemTableName.schema) lists them. To read another table with that stored name, put the whole name in double quotes",
                reason: .tableNotFound)
        }
        if !flight.isReadable(with: access) {
            try access.requireClusterWide(.reader, for: "the system table \(shown)")
        }
        guard readsRows else { return Self.table(flight, rows: [], held: nil) }
        return try await answering {
            try await flight == .log
                ? log(for: access.outsideSQL) : capture(flight, for: access.outsideSQL, in: memory)
        }
    }

    /// Reads a flight once, so that all scans of a statement return the same rows.
    private func capture(_ flight: SystemFlight, for access: TableAccess, in memory: CallerMemory)
        async throws -> SystemTable
    {
        var batches: [ArrowRecordBatch] = []
        _ = try await SystemFlightRows(
            sources: observations, request: SystemRequest(flight), access: access
        ).write { batches += $0.parts(byteCountMax: 2 << 20) }
        let byteCount = batches.reduce(0) { $0 + $1.byteCount }
        guard byteCount >= ReadMemory.stepByteCount else {
            return Self.table(flight, rows: batches, held: nil)
        }
        let isOperator = access.nameUnlessAdministrator == nil
        let held = (isOperator ? memory.asOperator : memory).reservation(for: .result)
        // These tables are largest under overload, when an operator needs them to find the cause.
        if isOperator, flight == .activity || flight == .statements {
            held.force(to: byteCount)
        } else {
            try held.resize(to: byteCount)
        }
        return Self.table(flight, rows: batches, held: held)
    }

    private static func table(
        _ flight: SystemFlight, rows: [ArrowRecordBatch], held: MemoryReservation?
    ) -> SystemTable {
        let rowCount = rows.reduce(0) { $0 + $1.rowCount }
        return table(flight, rowCount: rowCount) { request, _, send in
            defer { withExtendedLifetime(held) {} }
            let positions = try request.positions()
            for batch in rows { try await send(positions.map { batch.select($0) } ?? batch) }
        }
    }

    /// The log may not fit into memory, so each scan streams the entries that it needs, up to the current last one.
    private func log(for access: TableAccess) async throws -> SystemTable {
        let status = try await observations.router.raft().status
        let (first, last) = (status.firstIndex, status.lastIndex)
        return Self.table(.log, rowCount: first > last ? 0 : Int(last - first + 1)) {
            request, selection, send in
            var request = request
            let bounds = Self.logBounds(of: selection)
            (request.from, request.through) = (bounds.first, min(bounds.last ?? last, last))
            _ = try await SystemFlightRows(sources: observations, request: request, access: access)
                .write(to: send)
        }
    }

    /// The log indexes outside of which a selection has no entry; nil where it has no bound.
    private static func logBounds(of selection: SQLRowSelection) -> (first: UInt64?, last: UInt64?)
    {
        let schema = SystemFlight.log.schema
        guard let text = selection.condition, let column = schema.index(of: "index"),
            let bounds = try? RowCondition(
                text, parameters: selection.parameters.map(QueryParameter.text), schema: schema
            ).keyBounds([column])
        else { return (nil, nil) }
        // A bound is a big-endian key, or a prefix of one.
        func index(_ key: [UInt8]) -> UInt64 {
            (key + repeatElement(0, count: 8)).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        }
        return (index(bounds.lower), bounds.upper.map(index))
    }

    /// - Parameter read: sends the request's columns of at least the selected rows. DuckDB filters them.
    private static func table(
        _ flight: SystemFlight, rowCount: Int,
        read:
            @escaping @Sendable (
                SystemRequest, SQLRowSelection, _ send: (ArrowRecordBatch) async throws -> Void
            ) async throws -> Void
    ) -> SystemTable {
        let schema = flight.schema
        var description = SQLState.Table(
            name: flight.rawValue, schema: Data(ArrowIPC.encodeEncapsulatedSchema(schema)),
            rowCount: rowCount, isCountedByScan: true, hasRemoteRows: false)
        description.definition = definition(of: flight)
        @Sendable func scan(_ scan: SQLScanRequest, _ writer: FlightWriter<FlightData>) async throws
        {
            // Only a threshold leads to an exact selection, and system tables report none.
            guard !scan.selection.isExact else {
                throw FlightError(.internal, "a scan of a system table can't be exact")
            }
            var request = SystemRequest(flight)
            request.columns = scan.columns
            try await writer.write(FlightData(schema: schema.select(request.positions() ?? [])))
            try await answering {
                try await read(request, scan.selection) {
                    try await writer.write(FlightData(batch: $0))
                }
            }
        }
        return (description, scan)
    }
}
