internal import MarbleRaft

/// The commands that replace a node whose identity is lost.
struct ReplacementAdvice {
    let settings: MemberSettings
    /// As far as they are known without the identity.
    let members: RaftMembers?
    let joinedEndpoint: String?
    let isWitness: Bool
    let dataDirectory: String

    func added(to error: RaftError) -> RaftError {
        let known: [RaftMembers.Member] = members?.members ?? []
        guard
            let peer = known.first(where: { $0.endpoint != settings.endpoint })?.endpoint
                ?? joinedEndpoint
        else { return error.advising(hasPeers: false) }
        let old: String =
            known.last { $0.endpoint == settings.endpoint }.map { "\($0.nodeID)" } ?? "OLD-ID"
        return RaftError(
            .storage,
            """
            \(error.message); replace this node, which then receives the data from the other \
            nodes. Empty \(dataDirectory), and run "marble serve --endpoint \(settings.endpoint) \
            --cluster-id \(settings.clusterID) --data-dir \(dataDirectory) --join \
            \(peer)\(isWitness ? " --witness" : "")" with the node's other settings, but without \
            a node list. Then run "marble members replace \(old) NEW-ID --endpoint \(peer)"; \
            marble status shows the IDs
            """)
    }
}
