package import Logging
import NIOConcurrencyHelpers
package import NIOCore

/// The state of one path to a peer, combined over the streams that this node has opened to it.
package struct PathStatus: Sendable, Equatable {
    /// The peer's endpoint.
    package let peer: String
    /// The path's address.
    package let address: PathAddress
    /// The lowest smoothed round-trip time among the streams; `nil` unless the path is up.
    package var roundTrip: TimeAmount?
    /// Why the path is down; `nil` if it is up, is being connected, or the peer has no stream at all.
    package var failure: String?
    /// The bytes written to the path's subflows, including framing and duplicates.
    package var sentByteCount: Int = 0
    /// The bytes read from the path's subflows.
    package var receivedByteCount: Int = 0
    /// How often a stream has moved its traffic from this path to another one.
    package var failoverCount: Int = 0

    /// Whether the path works for at least one stream.
    package var isUp: Bool { roundTrip != nil }
}

/// Collects the state of the paths to a node's peers, and logs its changes. Safe to use from any thread.
package final class PathMonitor: Sendable {
    enum Condition {
        case connecting
        case up(roundTrip: TimeAmount)
        case down(reason: String)
    }

    /// One stream's view of one path. The counters are totals.
    struct Sample {
        var condition: Condition
        var traffic = MultipathStream.Traffic()
        var failoverCount = 0
    }

    private struct Peer {
        var statuses: [PathStatus]
        var streams: [ObjectIdentifier: [Sample]] = [:]
        /// The paths whose failure was logged and whose recovery wasn't.
        var logged: Set<Int> = []
    }

    private let peers = NIOLockedValueBox<[String: Peer]>([:])
    private let logger: Logger

    /// Creates a monitor without peers.
    package init(logger: Logger) {
        self.logger = logger
    }

    /// The paths of all peers, ordered by peer.
    package var statuses: [PathStatus] {
        peers.withLockedValue { $0.sorted { $0.key < $1.key }.flatMap(\.value.statuses) }
    }

    /// Sets the addresses to monitor for a peer. Without addresses, the peer is forgotten.
    package func setAddresses(_ addresses: [PathAddress], of endpoint: String) {
        peers.withLockedValue { peers in
            guard peers[endpoint]?.statuses.map(\.address) != addresses else { return }
            let statuses = addresses.map { PathStatus(peer: endpoint, address: $0) }
            peers[endpoint] = statuses.isEmpty ? nil : Peer(statuses: statuses)
        }
    }

    /// - Parameter isLast: Whether the stream has ended.
    func record(
        _ samples: [Sample], of stream: ObjectIdentifier, to target: MultipathPeer, isLast: Bool
    ) {
        let changes: [PathStatus] = peers.withLockedValue { peers in
            guard var peer = peers[target.endpoint],
                peer.statuses.map(\.address) == target.addresses
            else { return [] }
            defer { peers[target.endpoint] = peer }
            let previous = peer.streams[stream]
            peer.streams[stream] = isLast ? nil : samples
            var changes: [PathStatus] = []
            for (path, sample) in samples.enumerated() {
                peer.statuses[path].count(sample, since: previous?[path])
                peer.statuses[path].combine(peer.streams.values.map { $0[path].condition })
                let status = peer.statuses[path]
                if status.failure != nil, peer.logged.insert(path).inserted {
                    changes.append(status)
                } else if status.isUp, peer.logged.remove(path) != nil {
                    changes.append(status)
                }
            }
            return changes
        }
        for status in changes { log(status) }
    }

    private func log(_ status: PathStatus) {
        var metadata: Logger.Metadata = ["peer": "\(status.peer)", "address": "\(status.address)"]
        guard let failure = status.failure else {
            return logger.notice("a network path is up again", metadata: metadata)
        }
        metadata["reason"] = "\(failure)"
        logger.warning("a network path is down", metadata: metadata)
    }
}

extension PathStatus {
    fileprivate mutating func count(_ sample: PathMonitor.Sample, since last: PathMonitor.Sample?) {
        let last = last ?? PathMonitor.Sample(condition: .connecting)
        sentByteCount += sample.traffic.sentByteCount - last.traffic.sentByteCount
        receivedByteCount += sample.traffic.receivedByteCount - last.traffic.receivedByteCount
        failoverCount += sample.failoverCount - last.failoverCount
    }

    fileprivate mutating func combine(_ conditions: [PathMonitor.Condition]) {
        (roundTrip, failure) = (nil, nil)
        for condition in conditions {
            switch condition {
            case .connecting: break
            case .up(let time): roundTrip = min(roundTrip ?? time, time)
            case .down(let reason): failure = reason
            }
        }
        if isUp { failure = nil }
    }
}
