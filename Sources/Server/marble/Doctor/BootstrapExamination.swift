import MarbleServer

/// Reports the nodes whose settings would start a second, empty cluster if they lost their data.
struct BootstrapExamination: Sendable {
    let overview: ClusterOverview

    var findings: [Finding] {
        overview.ownStatuses.filter(\.bootstrapsWhenEmpty).map { (status: NodeStatus) -> Finding in
            Finding.warning(
                "settings",
                "node \(status.nodeID) can bootstrap a second, empty cluster if it loses its data directory",
                "remove new_cluster from its settings; if its node_endpoints lists only itself, replace that setting with join; then restart the node"
            )
        }
    }
}
