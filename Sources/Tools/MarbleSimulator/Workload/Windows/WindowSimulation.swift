/// Runs a view with final results on a simulated cluster, while it is paused, replaced and rebuilt. Every fourth seed has no faults.
package enum WindowSimulation {
    /// - Parameter stepCount: the number of the simulator's events after which no further faults begin.
    package static func run(
        seed: UInt64, stepCount: Int, hasPartialFailures: Bool = false,
        onTraceLine: ((String) -> Void)? = nil
    ) -> ShardSimulation.Report {
        let workload = WindowWorkload(seed: seed)
        var report = ShardSimulation(
            seed: seed, workload: workload,
            hasFaults: !seed.isMultiple(of: 4) || hasPartialFailures,
            hasPartialFailures: hasPartialFailures,
            onTraceLine: onTraceLine
        ).run(stepCount: stepCount)
        report.counts = workload.counts
        return report
    }
}
