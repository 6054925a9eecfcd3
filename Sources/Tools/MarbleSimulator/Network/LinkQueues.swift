internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The time that messages need to get through links of limited bandwidth.
///
/// Each lane of a link is a queue with half of the link's bandwidth. A link with two paths has
/// twice the bandwidth, except while one path is silent. Such an outage begins with a pause, until
/// the sender has noticed it and repeated the lost bytes on the other path.
struct LinkQueues {
    /// A message's way through its lane.
    struct Passage {
        /// The time until its last byte has been sent.
        var delay: VirtualNanoseconds = 0
        var overtakesBulk: Bool = false
        var waitsForFailover: Bool = false
        var usesHealedPath: Bool = false
    }

    private struct Key: Hashable {
        var from: RaftNodeID
        var to: RaftNodeID
    }

    private let profile: LinkProfile
    private let failoverTime: VirtualNanoseconds
    private var idleAt: [Key: (control: VirtualNanoseconds, bulk: VirtualNanoseconds)] = [:]

    init(_ profile: LinkProfile, roundTrip: VirtualNanoseconds) {
        self.profile = profile
        failoverTime = .milliseconds(10) + 2 * roundTrip
    }

    /// Queues a batch.
    mutating func pass(
        _ batch: RaftBatch, from: RaftNodeID, to: RaftNodeID, now: VirtualNanoseconds
    ) -> Passage {
        var passage = Passage()
        guard let bytesPerSecond = profile.bytesPerSecond else { return passage }
        let key = Key(from: from, to: to)
        var lanes = idleAt[key] ?? (0, 0)
        let start = max(now, batch.lane == .bulk ? lanes.bulk : lanes.control)
        // Links differ, so that some followers lack entries that are committed.
        var rate = bytesPerSecond * (1 + (from + to) % 3) / 2
        if let outage = outageAge(key, at: start), outage.isOver {
            rate *= 2
            passage.usesHealedPath = true
        }
        let payloadByteCount = batch.entries.reduce(0) { $0 + UInt64($1.payload.readableBytes) }
        let byteCount =
            payloadByteCount * LinkProfile.payloadScale + UInt64(batch.messages.count) * 50
        var end = start + byteCount * 1_000_000 / rate * 1000 + 1
        if let outage = outageAge(key, at: end), outage.age < failoverTime {
            end += failoverTime - outage.age
            passage.waitsForFailover = true
        }
        if batch.lane == .bulk { lanes.bulk = end } else { lanes.control = end }
        idleAt[key] = lanes
        passage.delay = end - now
        passage.overtakesBulk = end < lanes.bulk
        return passage
    }

    /// Drops what is queued for a connection that has ended.
    mutating func reset(from: RaftNodeID, to: RaftNodeID) { idleAt[Key(from: from, to: to)] = nil }

    /// The time since one of the link's paths last went silent, in both directions. It heals after half a period.
    private func outageAge(_ key: Key, at time: VirtualNanoseconds)
        -> (age: VirtualNanoseconds, isOver: Bool)?
    {
        guard let period = profile.outagePeriod else { return nil }
        let age = (time + (key.from * key.to) * .milliseconds(130)) % period
        return (age, age >= period / 2)
    }
}
