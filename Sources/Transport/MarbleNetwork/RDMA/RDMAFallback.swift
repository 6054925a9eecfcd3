package import NIOCore

/// Decides, per peer, whether a new connection tries RDMA, and when a peer that uses TCP instead is probed.
///
/// After a failure, connections use TCP at once, so that none waits for an RDMA timeout. Probes in the background, at growing
/// intervals, detect when RDMA works again.
package struct RDMAFallback<Peer: Hashable & Sendable, Connection: Hashable & Sendable>: Sendable {
    private struct Record {
        /// `nil` after a recovery. The record then only remembers `pause`, in case RDMA fails again.
        var failure: RDMAError?
        var pause: TimeAmount
        /// `nil` while a probe is running.
        var probeTime: NIODeadline?
        var lastUse: NIODeadline
        var tcpConnections: Set<Connection> = []
    }

    private static var pauseMin: TimeAmount { .seconds(1) }
    private static var pauseMax: TimeAmount { .seconds(60) }
    /// How long a peer without TCP connections is remembered.
    private static var retention: TimeAmount { .seconds(60) }

    private var records: [Peer: Record] = [:]

    package init() {}

    /// The peers whose last attempt has failed.
    package var failures: [Peer: RDMAError] { records.compactMapValues(\.failure) }

    /// The failures of peers that TCP connections are open to. A peer that is down is not among them.
    package var fallbacks: [Peer: RDMAError] {
        records.compactMapValues { $0.tcpConnections.isEmpty ? nil : $0.failure }
    }

    /// The failure because of which a new connection skips RDMA, or `nil` if it tries RDMA.
    package mutating func reasonToSkip(_ peer: Peer, now: NIODeadline) -> RDMAError? {
        guard let record = records[peer], let failure = record.failure else { return nil }
        records[peer]?.lastUse = now
        // A refusal is immediate, and a peer without connections may have restarted with RDMA.
        return failure.reason == .peerNotListening && record.tcpConnections.isEmpty ? nil : failure
    }

    /// An attempt to connect, or an established connection, has failed.
    package mutating func failed(_ peer: Peer, _ error: RDMAError, now: NIODeadline) {
        var record =
            records[peer]
            ?? Record(
                failure: error, pause: Self.pauseMin, probeTime: now + Self.pauseMin, lastUse: now)
        if record.failure == nil { Self.backOff(&record, now: now) }
        record.failure = error
        record.lastUse = now
        records[peer] = record
    }

    /// A connection or a probe has succeeded. Returns the TCP connections to retire.
    package mutating func succeeded(_ peer: Peer, now: NIODeadline) -> Set<Connection> {
        guard let record = records[peer], record.failure != nil else { return [] }
        records[peer] = Record(failure: nil, pause: record.pause, probeTime: now, lastUse: now)
        return record.tcpConnections
    }

    /// A connection uses TCP because of `error`.
    package mutating func opened(
        _ connection: Connection, to peer: Peer, because error: RDMAError, now: NIODeadline
    ) {
        // Another connection may have succeeded meanwhile. This one still requires a probe to retire it.
        if records[peer]?.failure == nil { failed(peer, error, now: now) }
        records[peer]?.tcpConnections.insert(connection)
    }

    package mutating func closed(_ connection: Connection, to peer: Peer, now: NIODeadline) {
        guard records[peer]?.tcpConnections.remove(connection) != nil else { return }
        records[peer]?.lastUse = now
    }

    /// Forgets unused peers, and returns the peers to probe. Each probe ends with `succeeded` or `probeFailed`.
    package mutating func startProbes(now: NIODeadline) -> [Peer] {
        records = records.filter { _, record in
            !record.tcpConnections.isEmpty || now < record.lastUse + Self.retention
        }
        let due = records.filter { _, record in
            !record.tcpConnections.isEmpty && record.probeTime.map { $0 <= now } == true
        }
        for peer in due.keys { records[peer]?.probeTime = nil }
        return Array(due.keys)
    }

    package mutating func probeFailed(_ peer: Peer, _ error: RDMAError, now: NIODeadline) {
        guard var record = records[peer], record.failure != nil else { return }
        record.failure = error
        Self.backOff(&record, now: now)
        records[peer] = record
    }

    private static func backOff(_ record: inout Record, now: NIODeadline) {
        record.pause = min(record.pause * 2, pauseMax)
        record.probeTime = now + record.pause
    }
}
