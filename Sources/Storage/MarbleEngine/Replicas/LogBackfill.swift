internal import Logging
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Fetches the root's committed entries from other members, when this node needs entries for which the leader has only a snapshot.
struct LogBackfill: Sendable {
    let node: NodeContext

    private var host: any ShardHost { get throws { try node.replicas.host } }

    private enum Outcome {
        case advanced
        /// Every working node has answered that it lacks the entries.
        case lacking
        /// A working node may have them.
        case unknown
    }

    /// After this many steps in a row without entries, no node counts as having them.
    private static let failureCountMax: Int = 4
    /// The same if a working node doesn't answer, as version 0.3.0 never does, or if this node can't store entries.
    private static let unknownCountMax: Int = 120
    private static let timeout: Duration = .seconds(60)
    private static let byteCountMax: Int = 1 << 20

    /// Fetches entries until none is missing, or no node supplies more.
    func step(failureCount: inout Int) async throws {
        while let missing = try await host.duties({ $0.missingEntries }) {
            guard let view = node.recentView else { return }
            let hasRoom: Bool = try await host.duties { $0.hasRoomForEntries }
            // A slow disk soon has room again.
            guard try hasRoom || host.isSpaceLow else { return }
            let outcome: Outcome = hasRoom ? await fetch(missing, view) : .unknown
            guard outcome == .advanced else {
                failureCount += 1
                let countMax: Int =
                    outcome == .lacking ? Self.failureCountMax : Self.unknownCountMax
                guard failureCount >= countMax else { return }
                return try await waive(missing, failureCount: failureCount)
            }
            failureCount = 0
        }
        failureCount = 0
    }

    private func fetch(_ missing: ClosedRange<RaftIndex>, _ view: ClusterView) async -> Outcome {
        let request: ByteBuffer = ShardMessages.encode([
            (missing.lowerBound, ByteBuffer(integer: missing.upperBound, endianness: .little))
        ])
        let peers: [RaftNodeID] = view.liveReports.map(\.nodeID).filter { $0 != node.id }
        var outcome: Outcome = .lacking
        for peer in node.directory.nearestFirst(peers) {
            guard
                let answer = try? await node.peers.call(
                    .readLog, request, at: peer, timeout: Self.timeout),
                let (previousTerm, entries) = try? Self.decode(answer)
            else {
                if view.nodes[peer]?.isWorking == true { outcome = .unknown }
                continue
            }
            // Only the entries through the leader's snapshot are known to be committed.
            guard
                let last = entries.last, last.index <= missing.upperBound,
                (try? await host.withDrivers({ root, _, _ in
                    root.appendCommitted(entries, previousTerm: previousTerm)
                })) == true
            else { continue }
            node.logger.log(
                level: last.index == missing.upperBound ? .info : .debug,
                "fetched log entries that the leader no longer has",
                metadata: ["from": "\(peer)", "index": "\(last.index)"])
            return .advanced
        }
        return outcome
    }

    private func waive(_ missing: ClosedRange<RaftIndex>, failureCount: Int) async throws {
        let membership: RaftMembership? = await leadersMembership()
        guard let view = node.recentView else { return }
        let needed: ShardSet? = try await host.withDrivers { _, coordinator, now in
            coordinator?.waiveEntries(given: view, membership: membership, now: now)
        }
        guard let needed, !needed.isEmpty, failureCount % 120 == 20 else { return }
        node.logger.warning(
            "this node can't catch up: no running node supplies the log entries that it lacks, and its copies can't be replaced yet; start the nodes that are down",
            metadata: ["shards": "\(needed.shards)", "index": "\(missing.lowerBound)"])
    }

    /// Nil if the leader doesn't answer, as versions before 0.6.0 never do.
    private func leadersMembership() async -> RaftMembership? {
        guard let leader = node.raft.leaderID, leader != node.id,
            let answer = try? await node.peers.call(
                .readMembers, ByteBuffer(), at: leader, timeout: node.viewAgeMax)
        else { return nil }
        return RaftMembers(payload: answer)?.membership
    }

    // MARK: Messages

    /// Answers `PeerRequest.readMembers` with the root's latest members, even if they are not committed yet.
    func answerMembers() async throws -> ByteBuffer {
        try await host.withDrivers { root, _, _ in root.members.payload }
    }

    /// Answers `PeerRequest.readLog` with the first committed entries of a range that this node has.
    func answer(_ body: ByteBuffer) async throws -> ByteBuffer {
        let (first, bytes): (UInt64, ByteBuffer) = try ShardMessages.items(in: body)[0]
        guard let last = bytes.peekInteger(endianness: .little, as: UInt64.self) else {
            throw ShardMessages.malformed
        }
        // The limits leave room for the entries' headers in the response.
        let stored: [RaftEntry] = try await node.raft.entries(
            from: first, byteCountMax: min(Self.byteCountMax, node.messageByteCountMax / 4))
        let countMax: Int = max(1, node.messageByteCountMax / 256)
        return try await host.withDrivers { root, _, _ in
            // The disk may still have entries that the leader has replaced.
            let entries: ArraySlice<RaftEntry> = stored.prefix(countMax).prefix {
                $0.index <= min(last, root.core.commitIndex)
                    && root.core.term(at: $0.index) == $0.term
            }
            guard let start = entries.first?.index, let term = root.core.term(at: start - 1) else {
                return ShardMessages.encode([(0, ByteBuffer())])
            }
            return ShardMessages.encode([(term, ByteBuffer())] + entries.map(Self.item))
        }
    }

    private static func item(of entry: RaftEntry) -> ShardMessages.Item {
        var bytes: ByteBuffer = ByteBuffer()
        bytes.writeMultipleIntegers(entry.term, entry.kindCode, endianness: .little)
        bytes.writeImmutableBuffer(entry.payload)
        return (entry.index, bytes)
    }

    private static func decode(_ answer: ByteBuffer) throws -> (RaftTerm, [RaftEntry]) {
        let items: [ShardMessages.Item] = try ShardMessages.items(in: answer)
        let entries: [RaftEntry] = try items.dropFirst().map { index, bytes in
            var payload: ByteBuffer = bytes
            guard
                let (term, kindCode) = payload.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt8).self),
                let entry = RaftEntry(
                    index: index, term: term, kindCode: kindCode, payload: payload.slice())
            else { throw ShardMessages.malformed }
            return entry
        }
        return (items[0].number, entries)
    }
}
