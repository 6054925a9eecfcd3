internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import NIOCore

extension StreamMessage {
    init(_ data: FlightData) {
        self.init(header: data.dataHeader, body: data.dataBody, appMetadata: data.appMetadata)
    }
}

extension FlightData {
    init(_ message: StreamMessage) {
        func field(_ bytes: ByteBuffer) -> ByteBuffer? { bytes.readableBytes == 0 ? nil : bytes }
        self.init(
            dataHeader: field(message.header), appMetadata: field(message.appMetadata),
            dataBody: field(message.body))
    }
}

/// The answer to a `do_get`.
struct FlightSink: MessageSink {
    let writer: FlightWriter<FlightData>
    var allowance: (any ReadAllowance)?

    func write(_ message: StreamMessage, isFollowed: Bool) async throws {
        try await writer.write(FlightData(message), isFollowed: isFollowed)
    }
}

private struct FlightSource: MessageSource {
    let reader: FlightReader<FlightData>

    func next() async throws(EngineError) -> StreamMessage? {
        var messages = reader.makeAsyncIterator()
        do throws(FlightError) { return try await messages.next().map(StreamMessage.init) } catch {
            throw error.ofPeer
        }
    }
}

extension FlightPeers {
    func read(_ kind: PeerRead, _ request: ByteBuffer, at node: RaftNodeID)
        async throws(EngineError) -> any MessageSource
    {
        var options: FlightCallOptions = options()
        if kind == .shards {
            options.metadata.add(kind.rawValue, "1")
        } else {
            options.metadata = FlightMetadata()
        }
        var ticket = ByteBuffer(string: kind == .shards ? "" : kind.rawValue + "/")
        ticket.writeImmutableBuffer(request)
        do throws(FlightError) {
            return FlightSource(
                reader: try await client(of: node).doGet(FlightTicket(ticket), options: options))
        } catch { throw error.ofPeer }
    }
}

extension PeerRead {
    /// The kind and the request of another node's read; nil for a client's ticket. Throws unless the caller is a peer.
    static func parse(_ ticket: FlightTicket, _ context: FlightCallContext) throws -> (
        PeerRead, ByteBuffer
    )? {
        if context.metadata.first(shards.rawValue) != nil {
            try context.require(.peer, for: "a read of shards")
            return (.shards, ticket.bytes)
        }
        for kind in allCases
        where kind != .shards && ticket.bytes.readableBytesView.starts(with: kind.rawValue.utf8) {
            var request: ByteBuffer = ticket.bytes
            request.moveReaderIndex(forwardBy: kind.rawValue.utf8.count)
            guard request.readInteger() == UInt8(ascii: "/") else { continue }
            try context.require(.peer, for: "the ticket \(kind.rawValue)")
            return (kind, request)
        }
        return nil
    }
}
