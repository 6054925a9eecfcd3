internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// What a node's port answers to peers: Raft's streams, messages and files, and new nodes that join.
struct PeerService: Sendable {
    let transport: ArrowFlightTransport

    /// Whether a peer calls, as its headers say.
    func isCalled(_ metadata: FlightMetadata) -> Bool {
        metadata.bytes(RaftWire.clusterHeader) != nil
    }

    func streamDelegate(for call: FlightCall) -> (any FlightStreamDelegate)? {
        if call.metadata.bytes(RelayWire.targetHeader) != nil {
            let freeCount: Int = transport.connections.map { $0.max - $0.open } ?? 0
            return transport.relay.accept(call, freeConnectionCount: freeCount)
        }
        if let sender = call.metadata.bytes(MessageWire.senderHeader) {
            return messageStream(call, from: String(decoding: sender, as: UTF8.self))
        }
        return transport.inboundStream(call.stream)
    }

    private func messageStream(_ call: FlightCall, from sender: String) -> InboundMessageStream {
        let isPipeline = call.metadata.first(MessageWire.pipelineHeader) == "1"
        let inbound = InboundMessageStream(
            call.stream, from: sender, transport: transport,
            acknowledgmentDelay: isPipeline ? transport.messageStreams.acknowledgmentDelay : nil)
        if transport.messageStreams.add(inbound) {
            let configuration = transport.serverConfiguration ?? FlightServerConfiguration()
            inbound.start(messageByteCountMax: configuration.messageByteCountMax)
        } else {
            inbound.end()
        }
        return inbound
    }

    // MARK: Actions

    static let actions = [
        FlightActionType(
            type: RaftWire.messageAction,
            description: "For peers: Raft messages, as on their streams."),
        FlightActionType(type: RaftJoin.action, description: "For new nodes: become a member."),
    ]

    /// Carries out an action of peers.
    ///
    /// - Returns: nil for another action.
    func doAction(
        _ action: FlightAction, context: FlightCallContext
    ) async throws -> FlightResult? {
        switch action.type {
        case RaftJoin.action:
            try context.require(.peer, for: "the action \(RaftJoin.action)")
            guard let receiver = transport.receiver else { throw RaftInboundStream.starting }
            let reply = try await receiver.join(try RaftJoin.Request(json: action.body))
            return FlightResult(body: try reply.json())
        case RaftWire.messageAction:
            try context.require(.peer, for: "the action \(RaftWire.messageAction)")
            try await takeMessage(action.body, context: context)
            return FlightResult(body: ByteBuffer())
        case ForwardedProposal.action:
            guard let receiver = transport.receiver else { throw RaftInboundStream.starting }
            try context.require(.peer, for: "the action \(ForwardedProposal.action)")
            guard let result = await receiver.propose(action.body) else { return nil }
            return FlightResult(body: ForwardedProposal.answer(result))
        default:
            return nil
        }
    }

    /// A `raft.message` action: the same bytes as one message of a stream, hello included.
    private func takeMessage(_ body: ByteBuffer, context: FlightCallContext)
        async throws(FlightError)
    {
        let data = try FlightData(serialized: body)
        let envelope = try data.raftEnvelope()
        guard let hello = envelope.hello else {
            throw FlightError(
                .invalidArgument, "a raft.message action must identify its sender (the hello field)"
            )
        }
        if let foreign = envelope.foreign {
            return try takeOpaque(foreign, from: hello.endpoint, context: context)
        }
        guard let receiver = transport.receiver else { throw RaftInboundStream.starting }
        _ = try await receiver.greet(hello)
        receiver.received(
            try data.raftBatch(envelope), group: envelope.group,
            from: hello.nodeID, byteCount: data.byteCount)
    }

    private func takeOpaque(
        _ message: ByteBuffer, from sender: String, context: FlightCallContext
    ) throws(FlightError) {
        let isAccepted = transport.deliver(CollectionOfOne(message), from: sender) == 1
        let limit = transport.inbox.byteCountMax
        // This response omits the inbox's state, so that a pipeline doesn't repeat the message for ever.
        guard isAccepted || MessageWire.cost(of: message) <= limit else {
            throw FlightError(
                .resourceExhausted,
                "the message doesn't fit into the inbox of \(limit) bytes; split it")
        }
        reportInbox(to: context)
        guard isAccepted else {
            throw FlightError(
                .resourceExhausted,
                "the inbox of \(transport.localEndpoint) is full because the receiver reads too slowly; send again later"
            )
        }
    }

    /// Adds the response header that offers a message stream.
    func reportInbox(to context: FlightCallContext) {
        let inbox: MessageWire.InboxState = transport.inbox.isMostlyFull ? .busy : .ready
        context.addResponseHeader(MessageWire.inboxHeader, inbox.rawValue)
    }

    // MARK: Files

    /// Sends the file that a ticket names.
    ///
    /// - Returns: false for another ticket.
    func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws -> Bool {
        if let request = SnapshotTicket(ticket) {
            try context.require(.peer, for: "reading a snapshot's files")
            try await send(from: request.offset, writer) { receiver, offset in
                try await receiver.readSnapshot(request.name, group: request.group, at: offset)
            }
        } else if let request = StateFileTicket(ticket) {
            // Backups read them, too.
            try context.require(.admin, for: "reading a table's files")
            try await send(from: request.offset, writer) { receiver, offset in
                try await receiver.readStateFile(request.name, group: request.group, at: offset)
            }
        } else {
            return false
        }
        return true
    }

    /// Sends a file, part by part, until `read` returns nothing.
    private func send(
        from start: UInt64, _ writer: FlightWriter<FlightData>,
        _ read: (any RaftTransportReceiver, UInt64) async throws -> ByteBuffer
    ) async throws {
        guard let receiver = transport.receiver else { throw RaftInboundStream.starting }
        var offset = start
        while true {
            var part = try await read(receiver, offset)
            guard part.readableBytes > 0 else { return }
            offset += UInt64(part.readableBytes)
            while part.readableBytes > 0 {
                let (byteCount, wait) = transport.transferPace.withLockedValue {
                    $0.take(upTo: part.readableBytes, now: .now)
                }
                if wait > .zero { try await Task.sleep(for: wait) }
                guard let body = part.readSlice(length: byteCount) else { break }
                try await writer.write(FlightData(dataBody: body))
            }
        }
    }
}
