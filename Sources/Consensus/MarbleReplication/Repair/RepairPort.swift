package import MarbleRaft

/// The peers, the clock and the disk thread of a node that repairs its files. Peers are named by their endpoints.
package protocol RepairPort: Sendable {
    var rootGroupID: RaftGroupID { get }
    var now: RaftInstant { get }
    var window: ParallelFiles.Window { get }

    func sleep(for duration: Duration) async throws

    /// Runs blocking file operations.
    func onDisk<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
        -> Value

    /// Serves this node's files before it has started, because its peers may be waiting for them.
    func listen() async throws

    func shuffled(_ peers: [String]) -> [String]

    func nearestFirst(_ peers: [String]) async -> [String]

    func snapshotHead(_ name: SnapshotStore.Name, of group: RaftGroupID, from endpoint: String)
        async throws -> SnapshotHead

    /// Fetches a snapshot of the root, and the files that the state machine lacks for it.
    func fetchSnapshot(
        _ name: SnapshotStore.Name, into snapshots: SnapshotStore,
        of stateMachine: (any RaftFileStateMachine)?, from endpoint: String) async throws

    func fetch(
        _ file: RaftStateFile, of stateMachine: any RaftFileStateMachine, from endpoint: String)
        async throws

    /// Whether a peer has answered that it has no intact copy.
    func isNotFound(_ error: any Error) -> Bool

    func message(of error: any Error) -> String
}

extension RepairPort {
    /// How long other nodes are asked, which may just be starting.
    private var patience: Duration { .seconds(30) }

    /// Asks peers in turn until `fetch` succeeds with one, which is returned. One that has no copy isn't asked again.
    func firstThatGives(
        of peers: [String], retries: Bool = true, _ fetch: (String) async throws -> Void
    ) async throws(RaftError) -> String {
        guard !peers.isEmpty else {
            throw RaftError(.unavailable, "this cluster has no other node")
        }
        let deadline: RaftInstant = now.advanced(by: patience)
        var asked: [String] = peers
        var failures: [String: String] = [:]
        while !asked.isEmpty {
            for peer in asked {
                do {
                    try await fetch(peer)
                    return peer
                } catch {
                    failures[peer] = "\(peer): \(message(of: error))"
                    if isNotFound(error) { asked.removeAll { $0 == peer } }
                }
            }
            guard retries, now < deadline, (try? await sleep(for: .milliseconds(500))) != nil else {
                break
            }
        }
        throw RaftError(.unavailable, peers.compactMap { failures[$0] }.joined(separator: " / "))
    }

    /// Has a peer write a snapshot of the root. A peer that is starting, or of an earlier release, names its newest instead.
    func freshSnapshot(of endpoint: String) async throws -> (
        name: SnapshotStore.Name, isFresh: Bool
    ) {
        do {
            return (try await snapshotHead(.fresh, of: rootGroupID, from: endpoint).name, true)
        } catch  where isNotFound(error) {
            return (try await snapshotHead(.newest, of: rootGroupID, from: endpoint).name, false)
        }
    }
}
