package import MarbleFlight
package import MarbleSQLProcess

/// Provides the read-only tables of the schema `marble`, and applies a caller's permissions to them.
package protocol SystemTableSource: Sendable {
    var activity: any ActivitySource { get }

    /// The tables that a caller may read.
    func definitions(for access: TableAccess) -> [SQLCatalog.Table]

    /// Opens a table for one statement. Throws if it doesn't exist, or if the caller may not read it.
    ///
    /// - Parameter memory: covers the table's rows until the result is freed.
    func open(_ name: String, for access: TableAccess, readsRows: Bool, memory: CallerMemory)
        async throws -> SystemTable
}

/// A system table as one statement sees it. It is part of no snapshot, and its reads aren't recorded.
package typealias SystemTable = (
    description: SQLState.Table,
    scan: @Sendable (SQLScanRequest, FlightWriter<FlightData>) async throws -> Void
)
