/// An assessment as JSON, in the action `balance` and in `marble status`.
package struct AssessmentReport: Codable, Sendable {
    struct Node: Codable, Sendable {
        var nodeID: UInt64
        /// A string, so that a later version can add states.
        var state: String
        /// Nil for a node that is down.
        var condition: HealthReport.Symptoms?

        private enum CodingKeys: String, CodingKey {
            case state, condition
            case nodeID = "node_id"
        }
    }

    var healthy: Bool
    @Nullable var leader: UInt64?
    var copyCount: Int
    var spareCount: Int
    package var summary: String
    var nodes: [Node]
    package var findings: [Finding]

    private enum CodingKeys: String, CodingKey {
        case healthy, leader, summary, nodes, findings
        case copyCount = "copies"
        case spareCount = "failures_tolerated"
    }

    package init(_ assessment: ClusterAssessment) {
        let words: ClusterFindings = ClusterFindings(assessment)
        healthy = assessment.isHealthy
        _leader = Nullable(wrappedValue: assessment.facts.leader)
        (copyCount, spareCount) = (assessment.worst.copyCount, assessment.worst.spareCount)
        (summary, findings) = (words.copiesText, words.all)
        nodes = assessment.facts.nodes.map {
            let state: ClusterAssessment.NodeState = assessment.state(of: $0.id)
            let isUnready: Bool =
                state == .live && $0.health?.isReady == false && assessment.facts.leader != nil
            return Node(
                nodeID: $0.id, state: isUnready ? "not_ready" : state.rawValue,
                condition: $0.presence == .running ? $0.symptoms : nil)
        }
    }
}
