internal import MarbleEngine
internal import MarbleFlight
internal import NIOCore

/// The caller's side of an action that both nodes handle on their event loops. It saves two tasks and four thread wake-ups.
final class PromptCall: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because it travels to the stream's event loop, where alone it is used.

    /// Asks the other node for a `PromptAnswer`. A release that doesn't know it answers from a task.
    static let header: String = "marble-prompt"

    private let completion: PeerCompletion
    private var body: ByteBuffer?

    private init(_ completion: @escaping PeerCompletion) { self.completion = completion }

    static func start(
        _ request: PeerRequest, _ body: ByteBuffer, with client: FlightClient,
        completion: @escaping PeerCompletion
    ) -> PeerCancellation {
        var options: FlightCallOptions = FlightCallOptions()
        options.metadata.add(header, "1")
        let stream: FlightStream = client.openStream(
            .doAction, options: options, delegate: PromptCall(completion))
        let send: @Sendable () -> Void = {
            stream.send(
                FlightData(dataHeader: ByteBuffer(string: request.rawValue), appMetadata: body))
            stream.endInput()
        }
        if stream.eventLoop.inEventLoop { send() } else { stream.eventLoop.execute(send) }
        return { stream.eventLoop.execute { stream.cancel() } }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        body = body ?? messages.first?.appMetadata
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        guard let error else { return completion(.success(body ?? ByteBuffer())) }
        // A stream can fail within `start`.
        stream.eventLoop.execute { self.completion(.failure(error.ofPeer)) }
    }
}
