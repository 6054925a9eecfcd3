internal import CMarbleDuckDB
internal import MarbleFlight

/// Translates DuckDB's errors to statuses and reasons.
///
/// This is the only place that reads DuckDB's messages. Its C API returns the errors of parsing and preparing as strings only, in
/// the form `<type> Error: <message>`. Only the beginning counts, as the rest can quote a client's data.
enum SQLFailure {
    /// All other types are errors in the statement.
    private static let types: [(name: String, code: FlightStatusCode, reason: ErrorReason?)] = [
        ("Parser", .invalidArgument, .syntaxError), ("INTERRUPT", .cancelled, nil),
        ("Out of Memory", .resourceExhausted, .outOfMemory), ("IO", .resourceExhausted, nil),
        ("Conversion", .invalidArgument, .invalidValue),
        ("Out of Range", .invalidArgument, .invalidValue),
        ("Permission", .permissionDenied, nil), ("Not implemented", .unimplemented, nil),
        ("INTERNAL", .internal, .sqlEngineFailed), ("FATAL", .internal, .sqlEngineFailed),
    ]

    static func error(_ message: UnsafePointer<CChar>?) -> FlightError {
        let text =
            message.map { String(cString: $0) } ?? "DuckDB reported an error without a message"
        // Further lines suggest DuckDB's own tables, or settings that a statement can't change here.
        if isOfMissingTable(text) {
            return FlightError(.notFound, firstLine(text), reason: .tableNotFound)
        }
        if text.hasPrefix("Invalid Input Error: \(SQLFileGuard.refusal)") {
            return FlightError(
                .permissionDenied, firstLine(String(text.trimmingPrefix("Invalid Input Error: "))))
        }
        if text.hasPrefix("Constraint Error: NOT NULL constraint failed") {
            return FlightError(.invalidArgument, text, reason: .notNullViolation)
        }
        guard let type = types.first(where: { text.hasPrefix("\($0.name) Error") }) else {
            return FlightError(.invalidArgument, text)
        }
        guard type.code != .cancelled else {
            return FlightError(.cancelled, "the statement was cancelled")
        }
        return FlightError(
            type.code, type.reason == .outOfMemory ? firstLine(text) : text, reason: type.reason)
    }

    private static func isOfMissingTable(_ text: String) -> Bool {
        text.hasPrefix("Catalog Error: Table with name") && text.contains("does not exist")
    }

    private static func firstLine(_ text: String) -> String {
        let lines = text.split(separator: "\n", maxSplits: 1)
        return lines.first.map { String($0) } ?? text
    }

    static func check(_ data: duckdb_error_data?) throws(FlightError) {
        guard data != nil else { return }
        var data = data
        defer { duckdb.destroy_error_data(&data) }
        guard duckdb.error_data_has_error(data) else { return }
        throw error(duckdb.error_data_message(data))
    }
}
