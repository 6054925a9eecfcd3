internal import MarbleRaft
internal import MarbleReplication

/// The driver's ports: what it asks for is kept in order, for the simulation to carry out when the
/// driver has returned.
final class RecordingPorts: RaftDriverPorts {
    enum Request {
        case write(RaftLogWrite)
        case read(RaftLogRead)
        case send(RaftBatch, to: RaftNodeID)
        case apply([RaftEntry], through: RaftIndex)
        case makeSnapshot(SnapshotStore.Name)
        case makeCheckpoint(RaftCheckpoint)
        case installSnapshot(SnapshotStore.Name, from: RaftNodeID)
        case roleChanged(RaftRole, term: RaftTerm, leader: RaftNodeID?)
        case membersChanged(RaftMembers, isSettled: Bool)
    }

    private(set) var requests: [Request] = []
    /// The peers to which there is a link.
    var reachable: Set<RaftNodeID> = []

    func takeRequests() -> [Request] {
        let taken = requests
        requests = []
        return taken
    }

    func write(_ write: RaftLogWrite) { requests.append(.write(write)) }
    func read(_ read: RaftLogRead) { requests.append(.read(read)) }

    func send(_ batch: RaftBatch, to peer: RaftNodeID) -> Bool {
        guard reachable.contains(peer) else { return false }
        requests.append(.send(batch, to: peer))
        return true
    }

    func apply(_ entries: [RaftEntry], through: RaftIndex) {
        requests.append(.apply(entries, through: through))
    }

    func makeSnapshot(index: RaftIndex, term: RaftTerm) {
        requests.append(.makeSnapshot(SnapshotStore.Name(index: index, term: term)))
    }

    func makeCheckpoint(_ checkpoint: RaftCheckpoint) {
        requests.append(.makeCheckpoint(checkpoint))
    }

    func installSnapshot(from peer: RaftNodeID, index: RaftIndex, term: RaftTerm) {
        requests.append(
            .installSnapshot(SnapshotStore.Name(index: index, term: term), from: peer))
    }

    func roleChanged(role: RaftRole, term: RaftTerm, leader: RaftNodeID?) {
        requests.append(.roleChanged(role, term: term, leader: leader))
    }

    func membersChanged(_ members: RaftMembers, isSettled: Bool) {
        requests.append(.membersChanged(members, isSettled: isSettled))
    }
}
