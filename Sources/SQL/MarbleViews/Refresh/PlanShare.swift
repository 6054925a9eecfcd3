/// The part of a plan that one evaluation runs if the shards compute partial results (`PlanDistribution.boundary`).
package struct PlanShare: Codable, Sendable {
    /// The workspace knows the partial results as the changes of a table with this name.
    package static let partials: String = "marble:partials"

    let boundary: Node
    /// Whether it combines the partial results. Otherwise it computes them.
    package let combines: Bool
    /// The operators that it doesn't run.
    let skipped: Set<Node>

    /// Nil if the plan has no boundary.
    package init?(_ distribution: PlanDistribution, of plan: ViewPlan, combines: Bool) {
        guard let boundary = distribution.boundary else { return nil }
        (self.boundary, self.combines) = (boundary, combines)
        skipped =
            combines
            ? Set(distribution.dividedInputs)
            : Set(plan.operators.indices).subtracting(plan.upstream(of: boundary) + [boundary])
    }
}
