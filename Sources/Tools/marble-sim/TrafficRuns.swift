internal import MarbleSimulator

/// Measures the traffic of clusters of several sizes, and prints it as a Markdown table.
struct TrafficRuns {
    var nodeCounts: [Int]
    var load: TrafficSimulation.Load
    var seed: UInt64

    func run() throws(InvariantViolation) {
        print(
            """
            Each node takes \(load.batchesPerSecond) batches of \(load.rowCount) rows (16 bytes each) per second.
            Cells are messages and KiB that a node sends and receives per second.

            | Nodes | Shards | Batches/s | Mean | Busiest | Root leader | Of that, root | Of that, reports |
            |--:|--:|--:|--:|--:|--:|--:|--:|
            """)
        for nodeCount in nodeCounts {
            let report = try TrafficSimulation(nodeCount: nodeCount, load: load, seed: seed).run()
            let counts = [
                report.mean, report.busiest, report.rootLeader, report.root, report.reports,
            ]
            let cells =
                [nodeCount, report.shardCount, report.batchCount].map { "\($0)" }
                + counts.map { "\($0.messageCount) / \($0.byteCount / 1024)" }
            print("| \(cells.joined(separator: " | ")) |")
        }
    }
}
