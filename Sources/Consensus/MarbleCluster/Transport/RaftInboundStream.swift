internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// A peer's `DoExchange` stream to this node: a hello first, then batches of Raft messages. It lives
/// on the stream's event loop.
final class RaftInboundStream: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because the greeting comes back from a task; everything is touched on the loop only.

    private enum Phase {
        case waitingForHello
        case greeting
        case open(peer: RaftNodeID)
        case closed
    }

    private let stream: FlightStream
    private let transport: ArrowFlightTransport
    private var receiver: (any RaftTransportReceiver)?
    private let fence: InboundFence?
    private var phase = Phase.waitingForHello
    private var early: [FlightData] = []

    /// A message of an older leader carries all entries that are ready: 16 MiB, and one more entry of up to 60 MiB. The
    /// limit for clients may be far lower.
    private static let messageByteCountMax = 96 << 20

    init(_ stream: FlightStream, transport: ArrowFlightTransport) {
        self.stream = stream
        self.transport = transport
        receiver = transport.receiver
        fence = (receiver as? any FencedReceiver)?.fence
    }

    /// The port is listened on before the node has read its data.
    static let starting = FlightError(
        .unavailable, "this node is still starting; try again in a moment", reason: .noLeader)

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        do throws(FlightError) {
            for message in messages { try take(message) }
        } catch {
            refuse(error)
        }
    }

    private func take(_ data: FlightData) throws(FlightError) {
        switch phase {
        case .waitingForHello:
            guard let hello = try data.raftEnvelope().hello else {
                throw FlightError(
                    .invalidArgument,
                    "a peer's stream must begin with a hello that identifies the sender"
                )
            }
            phase = .greeting
            stream.pauseReading()
            greet(hello)
        case .greeting:
            early.append(data)
        case .open(let peer):
            if RelayWire.isPing(data) { return answerPing() }
            let envelope = try data.raftEnvelope()
            receiver?.received(
                try data.raftBatch(envelope), group: envelope.group, from: peer,
                byteCount: data.byteCount)
        case .closed:
            break
        }
    }

    private func answerPing() {
        // A peer waits for each answer, so only a faulty one lets them pile up.
        guard stream.pendingByteCount < RelayWire.chunkByteCountMax else { return }
        stream.send(RelayWire.answer(transport.relay.routes.reach))
    }

    private func greet(_ hello: RaftHello) {
        guard let receiver else { return refuse(Self.starting) }
        let eventLoop = stream.eventLoop
        Task {
            let answer: Result<RaftHello, FlightError>
            do throws(FlightError) {
                let reply = try await receiver.greet(hello)
                await fence?.admit(self, from: hello)
                answer = .success(reply)
            } catch {
                answer = .failure(error)
            }
            eventLoop.execute { self.greeted(hello, answer) }
        }
    }

    private func greeted(_ hello: RaftHello, _ answer: Result<RaftHello, FlightError>) {
        guard case .greeting = phase else {
            fence?.remove(self)
            return
        }
        switch answer {
        case .failure(let error):
            refuse(error)
        case .success(let reply):
            phase = .open(peer: hello.nodeID)
            if transport.supportsRelays {
                stream.responseMetadata.add(RelayWire.supportHeader, "1")
            }
            stream.acceptMessages(upTo: Self.messageByteCountMax)
            stream.send(FlightData(appMetadata: RaftEnvelope(hello: reply).encoded()))
            do throws(FlightError) {
                let waiting = early
                early = []
                for data in waiting { try take(data) }
            } catch {
                refuse(error)
            }
            stream.resumeReading()
        }
    }

    private func refuse(_ error: FlightError) {
        phase = .closed
        early = []
        transport.metrics.refusals.increment()
        stream.finish(error)
    }

    /// Ends the stream because this node stops. From any thread.
    func end() {
        stream.eventLoop.execute {
            self.phase = .closed
            self.stream.finish(
                FlightError(.unavailable, "node \(self.transport.localEndpoint) is shutting down"))
        }
    }

    /// Ends the stream if `reason` has one for its peer. From any thread.
    func end(_ reason: @escaping @Sendable (RaftNodeID) -> FlightError?) {
        stream.eventLoop.execute {
            guard case .open(let peer) = self.phase, let error = reason(peer) else { return }
            self.refuse(error)
        }
    }

    /// Ends the stream because another process of its peer has connected.
    func supersede() async {
        try? await stream.eventLoop.submit {
            if case .closed = self.phase { return }
            self.phase = .closed
            self.stream.finish(
                FlightError(.unavailable, "another process has connected with this node's ID"))
        }.get()
    }

    func flightStreamInputEnded(_ stream: FlightStream) {
        phase = .closed
        stream.finish()
    }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        phase = .closed
        early = []
        fence?.remove(self)
        transport.inboundStreamClosed(self)
    }
}
