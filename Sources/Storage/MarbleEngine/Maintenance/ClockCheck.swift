internal import Logging
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Has a second voter confirm this node's time before anything expires, so that one fast clock deletes nothing early.
struct ClockCheck: Sendable {
    private enum Warning { case unanswered, ahead }

    private let node: NodeContext
    /// What depends on the time, for warnings.
    private let subject: String
    private let warnings: WarningLimiter<Warning> = WarningLimiter()

    private static let tolerance: Duration = .seconds(1)
    private static let timeout: Duration = .seconds(10)

    init(_ node: NodeContext, subject: String = "expiry") {
        (self.node, self.subject) = (node, subject)
    }

    /// Answers `PeerRequest.clock`.
    static func answer(_ node: NodeContext) -> ByteBuffer {
        ByteBuffer(integer: node.runtime.wallTime.microseconds, endianness: .little)
    }

    /// Returns `time` if another voter's clock has reached it, or if there is no other voter. Otherwise, it returns the
    /// latest time that a voter has reported.
    ///
    /// - Throws: `unavailable` if no voter answers.
    func confirm(_ time: CommitTime) async throws(EngineError) -> CommitTime {
        let members = node.raft.shards?.members?.members ?? []
        let voters = members.filter { $0.kind == .voter && $0.nodeID != node.id }.map(\.nodeID)
        if voters.isEmpty { return time }
        let sufficient = time.rewound(by: Self.tolerance)
        guard let latest = await latestTime(of: voters, sufficient: sufficient) else {
            if !Task.isCancelled, warnings.admit(.unanswered, at: node.runtime.now) {
                node.logger.warning(
                    "\(subject) is paused, because no other voter has reported its time; check the connections to the voters"
                )
            }
            throw EngineError(.unavailable, "no other voter has reported its time")
        }
        if latest >= sufficient { return time }
        if warnings.admit(.ahead, at: node.runtime.now) {
            let seconds = time.microseconds / 1_000_000 - latest.microseconds / 1_000_000
            node.logger.warning(
                "this node's clock is ahead of the other voters, so \(subject) follows theirs; synchronize the clocks",
                metadata: ["ahead_seconds": "\(seconds)"])
        }
        return latest
    }

    /// Stops at the first sufficient time, so that a voter that is down delays nothing.
    private func latestTime(of voters: [RaftNodeID], sufficient: CommitTime) async -> CommitTime? {
        await withTaskGroup(of: CommitTime?.self) { tasks in
            for voter in voters { tasks.addTask { await time(of: voter) } }
            var latest: CommitTime?
            for await case let time? in tasks {
                latest = max(latest ?? time, time)
                if time >= sufficient { tasks.cancelAll() }
            }
            return latest
        }
    }

    private func time(of voter: RaftNodeID) async -> CommitTime? {
        do throws(EngineError) {
            let answer = try await node.peers.call(
                .clock, ByteBuffer(), at: voter, timeout: Self.timeout)
            return answer.peekInteger(endianness: .little, as: Int64.self)
                .map { CommitTime(microseconds: $0) }
        } catch {
            // Releases before 0.5.0 lack the action, and expiry must continue during an upgrade.
            return error.code == .unimplemented ? node.runtime.wallTime : nil
        }
    }
}
