internal import MarbleRaft
internal import Synchronization

/// Keeps a cut open on other nodes: renews it while the lease exists, and closes it afterward.
final class CutLease: Sendable {
    /// Has 53 bits, so that any JSON parser preserves it.
    let id: UInt64
    private let peers: ShardPeers
    private let state = Mutex<(nodes: Set<RaftNodeID>, renewal: Task<Void, Never>?)>(([], nil))

    init(_ peers: ShardPeers) {
        self.peers = peers
        let runtime: any EngineRuntime = peers.runtime
        id = runtime.random() >> 11
        let renewal = runtime.spawn { [weak self] in
            while (try? await runtime.sleep(for: LeasedCuts.leaseDuration / 4)) != nil {
                self?.renew()
            }
        }
        state.withLock { $0.renewal = renewal }
    }

    deinit {
        state.withLock { $0.renewal }?.cancel()
        keep(only: [])
    }

    /// Call before a node is asked to open the cut.
    func add(_ node: RaftNodeID) { state.withLock { _ = $0.nodes.insert(node) } }

    /// Closes the cut on the other nodes.
    func keep(only kept: some Sequence<RaftNodeID>) {
        let kept = Set(kept)
        let closed = state.withLock { state in
            defer { state.nodes.formIntersection(kept) }
            return state.nodes.subtracting(kept)
        }
        send(.closeCut, to: closed)
    }

    private func renew() { send(.renewCut, to: state.withLock { $0.nodes }) }

    /// If a call fails, the cut expires on that node, which fails only a read that still needs it.
    private func send(_ action: PeerRequest, to nodes: Set<RaftNodeID>) {
        for node in nodes.sorted() {
            peers.runtime.spawn { [peers, id] in
                _ = try? await peers.call(action, CutReference(cut: id), at: node)
            }
        }
    }
}
