/// Creates, alters and drops sources and sinks on a simulated cluster, and checks where they run. Every fourth seed has no faults.
package enum ConnectorSimulation {
    /// - Parameter stepCount: the number of the simulator's events after which no further faults begin.
    package static func run(
        seed: UInt64, stepCount: Int, hasPartialFailures: Bool = false,
        onTraceLine: ((String) -> Void)? = nil
    )
        -> ShardSimulation.Report
    {
        let workload = ConnectorWorkload(seed: seed)
        var report = ShardSimulation(
            seed: seed, workload: workload,
            hasFaults: !seed.isMultiple(of: 4) || hasPartialFailures,
            hasPartialFailures: hasPartialFailures, onTraceLine: onTraceLine
        ).run(stepCount: stepCount)
        report.counts = workload.processes.counts
        return report
    }
}
