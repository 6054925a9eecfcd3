/// Keeps SQL working that DuckDB 1.5 accepts and 2.0 rejects by default. Releases have shipped both versions, so
/// applications and stored views use both dialects.
enum SQLCompatibility {
    private static let settings: [String] = [
        "lambda_syntax = 'ENABLE_SINGLE_ARROW'",
        "table_function_identifier_conversion = 'ENABLE_IMPLICIT_STRING'",
        "error_on_division_by_zero = false",
    ]

    static func enable(on connection: SQLConnection) {
        // A version without one of these settings offers no such choice.
        for setting in settings { try? connection.run("SET GLOBAL \(setting)") }
    }
}
