internal import MarbleRaft

/// The messages that gather for each peer during a flush.
struct PeerOutboxes {
    /// Ascending.
    private(set) var peers: [RaftNodeID] = []
    /// In the same order.
    private var batches: [RaftBatch] = []
    private var isEmpty: Bool = true

    mutating func open(_ peer: RaftNodeID) {
        guard !peers.contains(peer) else { return }
        let position: Int = peers.firstIndex { $0 > peer } ?? peers.count
        peers.insert(peer, at: position)
        batches.insert(RaftBatch(), at: position)
    }

    /// Drops a message to a peer whose outbox isn't open.
    mutating func add(_ message: RaftMessage, entries: [RaftEntry] = []) {
        guard let position = peers.firstIndex(of: message.to) else { return }
        isEmpty = false
        batches[position].messages.append(message)
        if batches[position].entries.isEmpty {
            batches[position].entries = entries
        } else {
            batches[position].entries += entries
        }
    }

    /// Passes on and removes all messages.
    mutating func drain(_ send: (RaftBatch, _ peer: RaftNodeID) -> Void) {
        guard !isEmpty else { return }
        isEmpty = true
        for position in peers.indices where !batches[position].messages.isEmpty {
            send(batches[position], peers[position])
            batches[position].messages.removeAll(keepingCapacity: true)
            batches[position].entries = []
        }
    }
}
