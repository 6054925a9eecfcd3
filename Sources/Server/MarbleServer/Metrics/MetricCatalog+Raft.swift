extension MetricCatalog {
    static let raft = [
        counter(
            "raft_messages_sent", by: "peer",
            meaning: "Raft messages sent to a peer."),
        counter(
            "raft_messages_received", by: "peer", meaning: "Raft messages received from a peer."),
        counter(
            "raft_bytes_sent", by: "peer",
            meaning: "Bytes of Raft messages and entries sent to a peer."),
        counter(
            "raft_bulk_bytes_sent", by: "peer",
            meaning: "The part of `raft_bytes_sent` that used the connection for large entries."),
        counter(
            "raft_bytes_received", by: "peer",
            meaning: "Bytes of Raft messages and entries received from a peer."),
        counter(
            "raft_entries_sent", by: "peer",
            meaning: "Log entries sent to a peer, including retransmissions."),
        counter(
            "raft_entries_received", by: "peer", meaning: "Log entries received from a peer."),
        counter(
            "raft_sends_refused", by: "peer",
            meaning:
                "Raft messages dropped because the peer was disconnected or its send queue was full."
        ),
        gauge(
            "raft_peer_connected", by: "peer",
            meaning: "1 if the stream to a peer is open, otherwise 0."),
        counter(
            "raft_peer_connects", by: "peer",
            meaning: "Streams opened to a peer, including reconnects."),
        counter(
            "raft_peer_connect_failures", by: "peer",
            meaning: "Streams to a peer that failed to open or were interrupted."),
        times(
            "raft_peer_round_trip", by: "peer",
            meaning: "Round-trip latency of heartbeats to a peer, measured on the leader."),
        gauge(
            "raft_peer_lag_entries", by: "peer",
            meaning: "Replication lag of a peer in log entries, reported by the leader."),
        counter(
            "raft_peer_refusals",
            meaning: "Incoming peer streams that were rejected.",
            details: "Typical causes are a different cluster name or node list"),
        gauge(
            "raft_role", by: "group", "role",
            meaning: "1 for the node's current role in the Raft group, 0 for the other roles.",
            details: "Roles are `leader`, `candidate` and `follower`"),
        gauge(
            "raft_voter", by: "group", meaning: "1 if this node is a voter, 0 if it is a learner."),
        gauge(
            "raft_learner", by: "group",
            meaning: "1 if this node is a member that has not been promoted, otherwise 0.",
            details: "A voter that has lost its data reports 0 here and in `raft_voter`"),
        gauge(
            "raft_witness", by: "group",
            meaning: "1 if this node is a witness, otherwise 0."),
        gauge("raft_term", by: "group", meaning: "Current Raft term."),
        gauge(
            "raft_has_leader", by: "group",
            meaning: "1 if the node knows the current leader, otherwise 0."),
        gauge(
            "raft_commit_index", by: "group",
            meaning: "Index of the last log entry known to be committed."),
        gauge(
            "raft_applied_index", by: "group",
            meaning: "Index of the last log entry applied to the state machine."),
        counter("raft_proposals", meaning: "Log entries proposed on this node."),
        counter("raft_entries_applied", meaning: "Log entries applied to the state machine."),
        counter("raft_elections", meaning: "Elections in which this node was a candidate."),
        counter("raft_snapshots_made", meaning: "Snapshots written."),
        counter("raft_snapshots_installed", meaning: "Snapshots installed from a leader."),
        times("log_sync_duration", meaning: "Latency of syncing the log to disk."),
    ]
}
