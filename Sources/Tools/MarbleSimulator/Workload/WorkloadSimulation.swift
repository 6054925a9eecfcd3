internal import MarbleDB

/// Runs a generated workload against the production engines of a simulated cluster, and compares all results with a model. Every
/// fourth seed has no faults.
package enum WorkloadSimulation {
    /// The keys of `Report.counts` for all kinds of command.
    package static var commandCounters: [String] {
        CommandOperation.allCases.map { "command \($0)" }
    }

    private static let planStepCount: Int = 40

    /// After a failure, the report's trace has the history of the smallest plan that was found to fail.
    ///
    /// - Parameters:
    ///   - stepCount: the number of the simulator's events after which no further faults begin.
    ///   - rerunCountMax: limits the search for a smaller plan. A run with `onTraceLine` isn't reduced.
    package static func run(
        seed: UInt64, stepCount: Int, hasPartialFailures: Bool = false, rerunCountMax: Int = 24,
        onTraceLine: ((String) -> Void)? = nil
    ) -> ShardSimulation.Report {
        let original = Trial(
            WorkloadPlan(seed: seed, stepCount: planStepCount), stepCount: stepCount,
            hasPartialFailures: hasPartialFailures,
            onTraceLine: onTraceLine)
        var report: ShardSimulation.Report = original.report
        guard report.violation != nil else { return report }
        // Only the model's findings are reduced: the others depend on the exact schedule, which the trace shows.
        let smallest: Trial = reduce(
            original, stepCount: stepCount,
            rerunCountMax: original.failedStep != nil && onTraceLine == nil ? rerunCountMax : 0)
        report.traceTail = (original.failedStep == nil ? report.traceTail : []) + smallest.lines
        if let onTraceLine { smallest.lines.forEach(onTraceLine) }
        return report
    }

    /// Removes ever shorter ranges of actions for as long as the plan still fails.
    private static func reduce(_ original: Trial, stepCount: Int, rerunCountMax: Int) -> Trial {
        var smallest: Trial = original
        var (offset, length): (Int, Int) = (0, original.relevantPlan.actions.count / 2)
        for _ in 0..<rerunCountMax {
            var plan: WorkloadPlan = smallest.relevantPlan
            if offset >= plan.actions.count {
                (offset, length) = (0, min(length, plan.actions.count) / 2)
            }
            guard length > 0 else { break }
            plan.actions.removeSubrange(offset..<min(offset + length, plan.actions.count))
            let trial = Trial(
                plan, stepCount: stepCount, hasPartialFailures: original.hasPartialFailures,
                onTraceLine: nil)
            if trial.failedStep != nil { smallest = trial } else { offset += length }
        }
        return smallest
    }

    /// One run of a plan.
    private struct Trial {
        var report: ShardSimulation.Report
        /// The step whose results contradict the model.
        var failedStep: Int?
        /// Without the steps after that one.
        var relevantPlan: WorkloadPlan
        var lines: [String] = []
        let hasPartialFailures: Bool

        init(
            _ plan: WorkloadPlan, stepCount: Int, hasPartialFailures: Bool,
            onTraceLine: ((String) -> Void)?
        ) {
            let runner = WorkloadRunner(plan)
            relevantPlan = plan
            self.hasPartialFailures = hasPartialFailures
            report = ShardSimulation(
                seed: plan.seed, workload: runner, hasFaults: plan.hasFaults || hasPartialFailures,
                hasPartialFailures: hasPartialFailures,
                onTraceLine: onTraceLine
            ).run(stepCount: stepCount)
            report.counts = runner.log.counts.merging(runner.history.counts, uniquingKeysWith: +)
            var checker = HistoryChecker(runner.history, log: runner.log)
            switch runner.isComplete ? checker.check() : .undecided {
            case .explained: break
            case .undecided: report.counts["undecided histories"] = 1
            case .contradicted(let step, let detail):
                (failedStep, report.violation) = (
                    step, InvariantViolation(invariant: .matchesModel, detail: detail)
                )
                relevantPlan.actions.removeAll { $0.step > step }
            }
            guard let violation = report.violation else { return }
            lines = [
                "workload seed \(plan.seed), \(relevantPlan.actions.count) actions, with \(plan.features.map { "\($0)" }.joined(separator: ", "))"
            ]
            lines += runner.history.lines.filter { $0.step <= failedStep ?? .max }.map {
                "step \($0): \($1)"
            }
            lines.append(violation.description)
        }
    }
}
