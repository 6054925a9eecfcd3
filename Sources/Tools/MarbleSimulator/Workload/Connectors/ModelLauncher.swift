internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft

/// The processes of connectors on all nodes.
final class ModelProcesses: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    var counts: [String: Int] = [:]
    /// Whether no further process crashes or fails.
    var isCalm: Bool = false
    fileprivate var all: [Int: (connector: ConnectorDefinition, host: ShardProcess)] = [:]
    fileprivate var lastID: Int = 0
    /// By `workID`.
    fileprivate var lastNodes: [String: RaftNodeID] = [:]

    /// The work and the node of each process of a connector.
    func running(_ connector: ConnectorDefinition) -> [(workID: String, node: RaftNodeID)] {
        all.values.filter { $0.connector.id == connector.id && $0.host.isAlive }.map {
            ($0.connector.workID, $0.host.id)
        }
    }

    var runningIDs: Set<String> { Set(all.values.filter(\.host.isAlive).map(\.connector.id)) }
}

/// Stands for the child processes of one node. The option `avoid` names a node that can't run a connector.
struct ModelLauncher: ConnectorLauncher {
    let host: ShardProcess
    let processes: ModelProcesses

    func obstacle(to connector: ConnectorDefinition) -> String? {
        connector.options["avoid"] == "\(host.id)" ? "the host is not permitted" : nil
    }

    func versions(ofSecrets names: Set<String>) -> [String: String] { [:] }

    func run(
        _ connector: ConnectorDefinition,
        report: @escaping @Sendable (ConnectorDefinition.Event) -> Void
    ) async -> String? {
        let cluster = SimulatedCluster(world: host.world)
        if obstacle(to: connector) != nil
            || processes.running(connector).contains(where: { $0.node == host.id })
        {
            cluster.fail(
                "node \(host.id) starts \(connector), although it can't run it, or runs it already")
        }
        processes.lastID += 1
        let id = processes.lastID
        processes.all[id] = (connector, host)
        defer { processes.all[id] = nil }
        processes.counts["started connectors", default: 0] += 1
        if processes.lastNodes.updateValue(host.id, forKey: connector.workID) ?? host.id != host.id
        {
            processes.counts["moved connectors", default: 0] += 1
        }
        do {
            try await host.runtime.sleep(for: .milliseconds(host.world.random.pick([5, 50, 500])))
            if connector.phase == .dropping {
                processes.counts["removed connectors", default: 0] += 1
                report(.removed)
                return nil
            }
            report(.established)
            if connector.recopies { report(.recopied) }
            while processes.isCalm || !host.world.random.chance(1, in: 20) {
                try await host.runtime.sleep(for: .seconds(1))
            }
            processes.counts["crashed connectors", default: 0] += 1
            report(
                host.world.random.chance(1, in: 3)
                    ? .failed("it has failed") : .crashed("it has crashed"))
        } catch {
            // A process takes some time to stop.
            await host.runtime.spawn { try? await host.runtime.sleep(for: .milliseconds(200)) }
                .value
        }
        return nil
    }
}
