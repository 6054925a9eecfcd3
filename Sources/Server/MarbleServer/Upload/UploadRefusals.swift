internal import CoreMetrics
internal import Logging
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import Synchronization

/// Reports refused requests and rejected rows by table, because senders often discard the response.
final class UploadRefusals: Sendable {
    private struct Tally {
        var requestCount: Int = 0
        var rowCount: Int = 0
        var nextLine: Instant?
    }

    /// Further tables count under an empty name, which bounds the number of series.
    private static let tableCountMax: Int = 100
    private static let lineInterval: Duration = .seconds(60)

    private let node: NodeContext
    private let factory: any MetricsFactory
    private let tallies: Mutex<[String: Tally]> = Mutex([:])

    init(_ node: NodeContext, factory: any MetricsFactory) {
        (self.node, self.factory) = (node, factory)
    }

    /// - Parameter rowCount: the rows that went to an error table; nil if the whole request was refused.
    func note(_ name: String, rowCount: Int?, reason: String) {
        let (exists, now) = (node.database.catalog.hasTable(named: name), node.runtime.now)
        let (table, due) = tallies.withLock { tallies -> (String, Tally?) in
            let table =
                tallies[name] != nil || exists && tallies.count < Self.tableCountMax ? name : ""
            var tally = tallies[table] ?? Tally()
            if let rowCount { tally.rowCount += rowCount } else { tally.requestCount += 1 }
            let isDue = tally.nextLine.map { now >= $0 } ?? true
            tallies[table] = isDue ? Tally(nextLine: now + Self.lineInterval) : tally
            return (table, isDue ? tally : nil)
        }
        Counter(
            label: rowCount == nil ? "http_refused_requests" : "http_rejected_rows",
            dimensions: [("table", table)], factory: factory
        ).increment(by: rowCount ?? 1)
        guard let due else { return }
        node.logger.warning(
            "data that was sent over HTTP is not in its table",
            metadata: [
                "table": "\(name)", "refused_requests": "\(due.requestCount)",
                "rejected_rows": "\(due.rowCount)",
                "reason": "\(String(reason.unicodeScalars.prefix(400)))",
            ])
    }
}
