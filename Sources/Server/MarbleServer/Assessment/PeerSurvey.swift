internal import Foundation
internal import MarbleCluster
internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Queries the health of the other members, for a node that has no reports from a leader.
///
/// Nodes only report in a cluster with shards. The survey runs on request, so that an idle cluster stays idle.
final class PeerSurvey: Sendable {
    private struct Entry {
        var isPending: Bool = false
        var time: ContinuousClock.Instant?
        var health: HealthReport?
    }

    private static let callTimeout: Duration = .seconds(3)
    private static let interval: Duration = .milliseconds(500)
    /// Longer than a scrape interval, because a slow answer only serves the next request.
    private static let lifetime: Duration = .seconds(90)

    private let entries: NIOLockedValueBox<[RaftNodeID: Entry]> = NIOLockedValueBox([:])

    /// The recent results; an element is nil if that member didn't answer.
    var answers: [RaftNodeID: HealthReport?] {
        let oldest: ContinuousClock.Instant = .now - Self.lifetime
        return entries.withLockedValue { $0 }.filter { $0.value.time ?? oldest > oldest }
            .mapValues { $0.health }
    }

    /// - Parameter patience: how long to wait. The calls continue afterward.
    func refresh(_ members: Set<RaftNodeID>, _ peers: FlightPeers, patience: Duration) async {
        let start: ContinuousClock.Instant = .now
        let due: Set<RaftNodeID> = entries.withLockedValue { entries in
            entries = entries.filter { members.contains($0.key) }
            return members.filter { id in
                let entry: Entry = entries[id] ?? Entry()
                guard !entry.isPending, entry.time.map({ start - $0 > Self.interval }) ?? true
                else { return false }
                entries[id, default: entry].isPending = true
                return true
            }
        }
        for id in due { Task { await query(id, peers) } }
        while entries.withLockedValue({ $0.values.contains(where: \.isPending) }),
            .now < start + patience, !Task.isCancelled
        {
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    private func query(_ id: RaftNodeID, _ peers: FlightPeers) async {
        let action: FlightAction = FlightAction(type: "health", body: ByteBuffer())
        let body: ByteBuffer? = try? await peers.forward(action, to: id, timeout: Self.callTimeout)
            .first?.body
        let health: HealthReport? = body.flatMap {
            try? JSONDecoder().decode(HealthReport.self, from: Data($0.readableBytesView))
        }
        entries.withLockedValue { $0[id] = Entry(time: .now, health: health) }
    }
}
