internal import MarbleEngine
internal import MarbleFlight
internal import NIOCore

/// Answers another node's `PromptCall` on the event loop. The server has checked that the caller is a peer.
final class PromptAnswer: FlightStreamDelegate {
    private let engine: Engine
    private var hasRequest: Bool = false

    init(_ engine: Engine) { self.engine = engine }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard let action = messages.first?.action, !exchange(&hasRequest, with: true) else {
            return
        }
        guard let request = PeerRequest(rawValue: action.type) else {
            return stream.finish(FlightError(answering: EngineError.notPrompt))
        }
        do throws(EngineError) {
            try engine.answerPromptly(request, action.body) { body in
                stream.eventLoop.execute {
                    stream.send(appMetadata: body)
                    stream.finish()
                }
            }
        } catch {
            stream.finish(FlightError(answering: error))
        }
    }

    func flightStreamInputEnded(_ stream: FlightStream) {
        guard !hasRequest else { return }
        stream.finish(FlightError(.invalidArgument, "the call ended without its request message"))
    }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {}
}
