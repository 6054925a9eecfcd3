internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight

/// The statements of a text, as DuckDB has parsed them. Nothing is bound.
final class ParsedSQL: @unchecked Sendable {
    // Sendable: executing copies a statement. Preparing consumes it, and is never done to a shared one.

    private(set) var handle: duckdb_extracted_statements?
    private(set) var count: idx_t = 0

    /// Recent statements that run without being prepared. Most of those that serve a change are the same each time.
    static let recent: BoundedCache<ExactText, ParsedSQL> = .forTrees()

    init(_ sql: String, on connection: SQLConnection) throws(FlightError) {
        guard !sql.utf8.contains(0) else { throw .syntax("the statement contains a NUL character") }
        count = duckdb.extract_statements(connection.handle, sql, &handle)
        if count != 1, let message = duckdb.extract_statements_error(handle), message.pointee != 0 {
            throw SQLFailure.error(message, in: sql)
        }
    }

    deinit { duckdb.destroy_extracted(&handle) }
}
