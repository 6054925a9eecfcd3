internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import NIOCore

extension FlightPeers {
    /// Headers that are about the client's connection, or that this node sets. It has checked the client's credentials, and calls the
    /// leader with its own.
    private static let unforwardedHeaders: Set<String> = [
        "user-agent", "host", "connection", "authorization", "auth-token-bin",
        Forwarding.resumptionHeader, Forwarding.seedHeader, Forwarding.timeZoneHeader,
    ]

    /// Calls `do_put` on the client's event loop, with the headers and the deadline of the client's own call.
    func openStream(
        _ request: StreamRequest, at node: RaftNodeID, for origin: any StreamClient,
        delegate: any PeerStreamDelegate
    ) throws(EngineError) -> any PeerStream {
        var options: FlightCallOptions = options()
        request.addHeaders(to: &options.metadata)
        // It precedes a client's header of the same name, which the leader then ignores.
        let owner: String? = (origin.reservation as? UploadReservation)?.owner.header
        options.metadata.add(Forwarding.ownerHeader, owner ?? "node")
        if let call = (origin as? PutStream)?.stream {
            for entry in call.metadata.entries where !Self.unforwardedHeaders.contains(entry.name) {
                options.metadata.add(entry.name, entry.value)
            }
            options.timeout = call.deadline.map { .nanoseconds(($0 - .now()).nanoseconds) }
        }
        do throws(FlightError) {
            let stream: FlightStream = try client(of: node).openStream(
                .doPut, options: options, on: (origin.queue as? EventLoopQueue)?.loop,
                delegate: PeerStreamEvents(delegate))
            stream.send(FlightData(descriptor: .path([request.table]), dataHeader: request.schema))
            return FlightPeerStream(stream: stream)
        } catch {
            throw error.engineError
        }
    }
}

private struct FlightPeerStream: PeerStream {
    let stream: FlightStream

    var pendingByteCount: Int { stream.pendingByteCount }
    var isWritable: Bool { stream.isWritable }

    func send(_ messages: [StreamMessage]) {
        for message in messages { stream.send(FlightData(message)) }
    }

    func endInput() { stream.endInput() }
    func cancel() { stream.cancel() }
}

private final class PeerStreamEvents: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because the client hands it to the stream's event loop; the state is only touched there.

    private let delegate: any PeerStreamDelegate
    /// Reused for every read.
    private var receipts: [WriteReceipt] = []

    init(_ delegate: any PeerStreamDelegate) { self.delegate = delegate }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        receipts.removeAll(keepingCapacity: true)
        for message in messages {
            guard let receipt = WriteReceipt(putResult: message.appMetadata) else {
                return stream.cancel()
            }
            receipts.append(receipt)
        }
        delegate.received(receipts)
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    func flightStreamWritabilityChanged(_ stream: FlightStream) {
        if stream.isWritable { delegate.writabilityChanged() }
    }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        let trailers: FlightMetadata = stream.trailingMetadata
        var failure: EngineError? = error?.ofPeer
        failure?.delivery =
            if trailers.first(Forwarding.refusedTrailer) != nil {
                .declined
            } else if error?.isUnprocessed == true {
                .unprocessed
            } else {
                trailers.first("grpc-status") == nil ? .unknown : .answered
            }
        delegate.closed(
            failure, tableID: trailers.first(Forwarding.tableTrailer).flatMap { UInt64($0) })
    }
}
