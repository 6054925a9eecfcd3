internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Serves the requests of other nodes that aren't Raft messages: file reads, joins and forwarded proposals.
struct PeerRequests {
    let root: RaftGroup?
    let peers: RaftPeers

    func readSnapshot(
        _ name: SnapshotStore.Name, group groupID: RaftGroupID, at offset: UInt64
    ) async throws -> ByteBuffer {
        guard let group = peers.group(groupID) else {
            throw FlightError(.notFound, "this node has no group \(groupID)")
        }
        if name == .fresh, offset == 0 {
            let repairable = group.fileStateMachine as? any RaftRepairableStateMachine
            let isFutile: @Sendable () -> Bool = { repairable?.isIncomplete == true }
            guard !group.isShard, !isFutile(), let shards = peers.shards,
                (try? await RootSnapshots(shards).make(
                    forgettingMissesOf: [], awaitsSecuring: false, unless: isFutile))
                    != nil
            else { throw FlightError(.notFound, "this node can't write a snapshot now") }
        }
        // From memory, a shard's snapshot is intact, and available at any index of the log.
        if group.isShard,
            var file = try await group.eventLoop.submit({ group.driver?.emptySnapshot(name) }).get()
        {
            file.moveReaderIndex(forwardBy: min(Int(clamping: offset), file.readableBytes))
            return file
        }
        let (found, part) = try await StateFileSource.read(
            name == .fresh ? .newest : name, in: group.snapshots, at: offset,
            on: group.transferThread)
        // The peer throws a damaged one away, and would be sent the same again.
        if offset == 0 { group.checkSnapshot(found) }
        return part
    }

    func readStateFile(
        _ name: String, group groupID: RaftGroupID, at offset: UInt64
    ) async throws -> ByteBuffer {
        guard let group = root, groupID == group.groupID,
            let stateMachine = group.fileStateMachine
        else { throw FlightError(.notFound, "this node has no files of group \(groupID)") }
        return try await StateFileSource.read(
            name, of: stateMachine, at: offset, on: group.transferThread)
    }

    func join(_ request: RaftJoin.Request, clusterID: String) async throws -> RaftJoin.Reply {
        guard let group = root else {
            throw FlightError(.unavailable, "this node is stopping; use another node")
        }
        guard request.clusterID == clusterID else {
            throw FlightError(
                .failedPrecondition,
                "this is cluster \"\(clusterID)\", not \"\(request.clusterID)\"")
        }
        do {
            let change = MemberChange(group: group, peers: peers)
            let (endpoint, isWitness) = (request.endpoint, request.isWitness == true)
            if let prepare = peers.shards?.prepareJoin {
                await prepare(try change.add(endpoint, isWitness: isWitness, onlyChecks: true).0)
                // A node that has stopped waiting must not become a member.
                try Task.checkCancellation()
            }
            let (members, nodeID) = try await change.add(endpoint, isWitness: isWitness)
            return RaftJoin.Reply(
                nodeID: nodeID, members: members, peers: peers.introductions)
        } catch let error as RaftError where error.code == .notLeader {
            let leader = group.published.withLockedValue { $0.leaderID }
            guard let leader, leader != peers.nodeID else {
                throw FlightError(.unavailable, "the cluster has no leader at the moment")
            }
            return RaftJoin.Reply(leader: peers.endpoint(of: leader))
        } catch let error as RaftError {
            throw FlightError(
                [.unavailable, .outcomeUnknown].contains(error.code)
                    ? .unavailable : .failedPrecondition, error.message,
                cause: error)
        }
    }

    func propose(_ payload: ByteBuffer) async -> Result<RaftProposalResult, RaftError>? {
        guard let group = root, let machine = group.stateMachine as? any ForwardingStateMachine
        else {
            return nil
        }
        if let refusal = machine.refusal(of: payload) { return .failure(refusal) }
        do {
            return .success(
                try await withCheckedThrowingContinuation { continuation in
                    group.propose([payload], owner: SingleProposal(continuation), firstToken: 0)
                })
        } catch {
            return .failure(
                error as? RaftError ?? RaftError(.outcomeUnknown, "\(error)", cause: error))
        }
    }
}
