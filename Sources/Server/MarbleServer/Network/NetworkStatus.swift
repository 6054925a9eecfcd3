internal import Foundation
internal import MarbleCluster
internal import MarbleFlight
package import MarbleJSON

/// A node's location and its links to the other members: the member `network` of the action `status`.
package struct NetworkStatus: Sendable, Equatable {
    /// What the node knows about its link to another member.
    package struct Peer: Sendable, Equatable {
        package var nodeID: Int64
        /// Nil if the peer has none, or has not reported it.
        package var zone: String?
        /// Nil until it is measured, and for peers of releases that do not measure links.
        package var roundTripSeconds: Double?
        /// The measured delivery rate; nil until the node has sent bulk data to the peer.
        package var bytesPerSecond: Double?
    }

    /// Nil for none.
    package var zone: String?
    package var peers: [Peer] = []
    /// The largest buffers that the kernel gives a TCP socket; nil where they are unknown.
    package var receiveBufferByteCountMax: Int64?
    package var sendBufferByteCountMax: Int64?

    /// The link to a member.
    package subscript(nodeID: Int64) -> Peer? { peers.first { $0.nodeID == nodeID } }

    /// Writes a JSON object. Unknown values are omitted.
    package func write(to writer: inout JSONWriter) {
        writer.object { writer in
            if let zone { writer.member("zone", zone) }
            if let count = receiveBufferByteCountMax { writer.member("tcp_rmem_max", count) }
            if let count = sendBufferByteCountMax { writer.member("tcp_wmem_max", count) }
            writer.objects("peers", peers) { writer, peer in
                writer.member("node_id", peer.nodeID)
                if let zone = peer.zone { writer.member("zone", zone) }
                if let seconds = peer.roundTripSeconds {
                    writer.member("round_trip_ms", (seconds * 1e6).rounded() / 1000)
                }
                if let rate = peer.bytesPerSecond.flatMap({ Int64(exactly: $0.rounded()) }) {
                    writer.member("bytes_per_second", rate)
                }
            }
        }
    }
}

extension NetworkStatus {
    /// Reads what `write(to:)` has written. A value that is out of range counts as unknown.
    package init(_ json: JSONValue) {
        func number(_ value: JSONValue?, below limit: Double) -> Double? {
            value?.numberValue.flatMap { (0..<limit).contains($0) ? $0 : nil }
        }
        self.init(
            zone: json["zone"]?.stringValue,
            peers: (json["peers"]?.arrayValue ?? []).compactMap { peer in
                guard let nodeID = peer["node_id"]?.integerValue else { return nil }
                return Peer(
                    nodeID: nodeID, zone: peer["zone"]?.stringValue,
                    roundTripSeconds: number(peer["round_trip_ms"], below: 3_600_000).map {
                        $0 / 1000
                    }, bytesPerSecond: number(peer["bytes_per_second"], below: 1e12))
            },
            receiveBufferByteCountMax: number(json["tcp_rmem_max"], below: 1e12).map { Int64($0) },
            sendBufferByteCountMax: number(json["tcp_wmem_max"], below: 1e12).map { Int64($0) })
    }

    /// This node's status.
    ///
    /// - Parameter zone: empty for none.
    init(zone: String, root: RaftStatus, network: PeerNetwork) {
        self.init(
            zone: zone.isEmpty ? nil : zone,
            peers: root.members.filter { $0.nodeID != root.nodeID }.map { member in
                let estimate: FlightLinkEstimate? = network.linkEstimate(to: member.endpoint)
                return Peer(
                    nodeID: Int64(clamping: member.nodeID),
                    zone: network.zone(of: member.endpoint).flatMap { $0.isEmpty ? nil : $0 },
                    roundTripSeconds: estimate.map { $0.roundTrip / .seconds(1) },
                    bytesPerSecond: estimate?.bytesPerSecond.map { Double($0) })
            },
            receiveBufferByteCountMax: Self.kernelLimit("tcp_rmem"),
            sendBufferByteCountMax: Self.kernelLimit("tcp_wmem"))
    }

    /// The last of the three values of a Linux setting: minimum, default and maximum. Source: tcp(7).
    private static func kernelLimit(_ name: String) -> Int64? {
        guard let file = FileHandle(forReadingAtPath: "/proc/sys/net/ipv4/\(name)"),
            let bytes = try? file.read(upToCount: 256)
        else { return nil }
        return String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace).last
            .flatMap { Int64($0) }
    }
}
