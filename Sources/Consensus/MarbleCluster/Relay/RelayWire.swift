internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// The headers and messages of pings and tunnels (`docs/formats/raft-wire.md`).
enum RelayWire {
    /// In the response to a Raft stream: this node answers pings, and relays.
    static let supportHeader: String = "marble-relay"
    /// Makes a `DoExchange` a tunnel to the member with this endpoint.
    static let targetHeader: String = "marble-relay-to-bin"
    /// The ID of the member that opens a tunnel.
    static let sourceHeader: String = "marble-relay-from"
    /// The most bytes in one message of a tunnel.
    static let chunkByteCountMax: Int = 256 << 10

    static let ping = FlightData(dataBody: ByteBuffer(string: "ping"))

    static func isPing(_ data: FlightData) -> Bool {
        data.appMetadata.readableBytes == 0 && data.dataBody == ping.dataBody
    }

    /// Two lists of node IDs, each after its length.
    static func answer(_ reach: PeerRoutes.Reach) -> FlightData {
        var body = ByteBuffer()
        for list in [reach.direct, reach.relayed] {
            body.writeInteger(UInt32(list.count), endianness: .little)
            for peer in list { body.writeInteger(peer, endianness: .little) }
        }
        return FlightData(dataBody: body)
    }

    /// Nil if the answer is malformed.
    static func reach(in answer: FlightData) -> PeerRoutes.Reach? {
        var body: ByteBuffer = answer.dataBody
        func list() -> [RaftNodeID]? {
            guard let count: UInt32 = body.readInteger(endianness: .little),
                count <= body.readableBytes / 8
            else { return nil }
            return (0..<count).compactMap { _ in
                body.readInteger(endianness: .little, as: RaftNodeID.self)
            }
        }
        guard let direct = list(), let relayed = list() else { return nil }
        return PeerRoutes.Reach(direct: direct, relayed: relayed)
    }
}
