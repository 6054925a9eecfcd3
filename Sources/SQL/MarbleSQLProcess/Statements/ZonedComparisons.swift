internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

/// Converts the times in a statement's comparisons from its session's zone to UTC, so that scans can use them.
///
/// DuckDB does the conversion, because only its own rules are certain to agree with it where clocks change.
struct ZonedComparisons: Sendable {
    let database: SQLDatabase
    let threads: StatementThreads

    /// The comparisons of each table, with their `instants`.
    ///
    /// - Parameter timeZone: nil for UTC.
    func resolve(
        _ conditions: [String: [ScanComparison]], in timeZone: String?
    ) async throws -> [String: [ScanComparison]] {
        guard let timeZone else { return conditions }
        let type: ArrowType = .timestamp(.microsecond, timezone: SQLTimeZone.utc)
        let constants: [SQLConstant] = conditions.values.joined().flatMap(\.constants)
        let times = Set<String>(constants.filter { $0.isKept(by: type) }.map(\.text))
        let found =
            times.isEmpty ? [:] : try await threads.run { try instants(of: times, in: timeZone) }
        return conditions.mapValues { comparisons in
            comparisons.map { comparison in
                var resolved: ScanComparison = comparison
                resolved.instants = comparison.constants.map { found[$0.text] }
                return resolved
            }
        }
    }

    /// The times in UTC by their literals, without the invalid ones, which the statement itself reports.
    private func instants(
        of literals: Set<String>, in timeZone: String
    ) throws(FlightError) -> [String: SQLConstant] {
        let rows: [String] = literals.map { "(\($0.sqlText), TRY(CAST(\($0) AS TIMESTAMPTZ)))" }
        let times = try database.connect(timeZone: timeZone).rows(
            "SELECT literal, CAST(make_timestamp(epoch_us(instant)) AS VARCHAR) FROM (VALUES \(rows.joined(separator: ", "))) AS times(literal, instant)"
        )
        return times.reduce(into: [:]) { found, row in
            if case .text(let time) = row[1] { found[row[0].sqlString] = .timestamp(time) }
        }
    }
}
