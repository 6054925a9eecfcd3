import MarbleServer

/// Reports that expiry is still suspended after a restore.
struct ExpiryExamination {
    let overview: ClusterOverview

    var findings: [Finding] {
        // A node that is behind may not know that the suspension has ended.
        let newest: NodeStatus? = overview.nodes.filter { !$0.member.isWitness }
            .compactMap(overview.ownStatus).max { $0.appliedIndex < $1.appliedIndex }
        guard newest?.isExpirySuspended == true else { return [] }
        return [
            .warning(
                "expiry",
                "expiry is suspended since a restore, so tables keep rows and changes beyond retention and keep_changes",
                "when you no longer need the expired rows, run marble store resume-expiry")
        ]
    }
}
