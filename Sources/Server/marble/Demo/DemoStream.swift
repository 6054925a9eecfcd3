import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

/// Generated sensor readings, and a materialized view that rolls them up.
struct DemoStream: Sendable {
    /// What the demo suggests to a person who has connected.
    static let example: String = """
        The table readings receives 1,000 rows per second. A materialized view follows it:

            SELECT * FROM per_second ORDER BY second DESC, sensor LIMIT 4;
        """
    private static let interval: Duration = .milliseconds(250)
    private static let definitions: [String] = [
        """
        CREATE TABLE IF NOT EXISTS readings (taken timestamptz NOT NULL, sensor varchar, degrees double)
        WITH (retention_column = 'taken', retention = '1 hour')
        """,
        """
        CREATE MATERIALIZED VIEW IF NOT EXISTS per_second AS
        SELECT date_trunc('second', taken) AS second, sensor, max(degrees) AS peak, count(*) AS samples
        FROM readings GROUP BY ALL
        """,
    ]
    /// One reading for each millisecond of an interval. Each sensor follows its own wave, with noise.
    private static let insertion: String = """
        INSERT INTO readings (taken, sensor, degrees)
        SELECT taken, ['cellar', 'garden', 'kitchen', 'roof'][n + 1],
            round(12 + 4 * n + (1 + n) * sin(epoch(taken) / (9 - n)) + random(), 1)
        FROM (SELECT now() - to_milliseconds(range) AS taken, range % 4 AS n FROM range(250))
        """

    let endpoints: [String]

    /// Creates the table and the view, unless an earlier run has.
    func create() async throws(ServerError) {
        do {
            for sql: String in Self.definitions { try await execute(sql, at: endpoints[0]) }
        } catch {
            throw ServerError(
                .process, "the stream can't be created: \(error.message)", cause: error)
        }
    }

    /// Writes until the task is cancelled. After a failure, it continues on the next node.
    func run() async {
        var node: Int = 0
        var failureCount: Int = 0
        while !Task.isCancelled {
            let next: ContinuousClock.Instant = .now + Self.interval
            do {
                try await execute(Self.insertion, at: endpoints[node])
                failureCount = 0
            } catch {
                node = (node + 1) % endpoints.count
                failureCount += 1
                if failureCount == 2 * endpoints.count, !Task.isCancelled {
                    StandardOutput.error(
                        "marble: no node accepts the stream's rows; retrying: \(error.message)")
                }
            }
            try? await Task.sleep(until: next)
        }
    }

    private func execute(_ sql: String, at endpoint: String) async throws(ServerError) {
        let body: ByteBuffer = JSONWriter.object { $0.member("sql", sql) }
        _ = try await NodeStatus.act(
            "sql", body, at: endpoint, FlightClientConfiguration(host: "", port: 0))
    }
}
