package import NIOCore
import NIOHPACK
import NIOHTTP2

/// One end of a connection that has no socket: its frames go to the other end in the same process, or travel as
/// messages of some other transport. Calls on it are calls like all others.
///
/// Bound to its event loop, but for ``end(_:)``.
package final class CarriedConnection: @unchecked Sendable {
    // Sendable because references travel to the loop; everything is touched on the loop only.

    /// The loop on which the frames are exchanged.
    package let eventLoop: any EventLoop
    private let handler: FlightConnectionHandler
    /// On a server's end: what starts the calls that come in.
    private let acceptor: ServerCallAcceptor?
    /// Data is cut into frames of at most so many bytes.
    let dataByteCountMax: Int
    private var send: (([CarriedFrame]) -> Void)?
    private var calls: [UInt64: CarriedCall] = [:]
    private var lastCall: UInt64 = 0
    private var outgoing: [CarriedFrame] = []
    private(set) var isEnded = false

    /// Makes an end; ``start(_:)`` connects it.
    init(
        peerName: String, on eventLoop: any EventLoop, acceptor: ServerCallAcceptor? = nil,
        dataByteCountMax: Int = .max
    ) {
        self.eventLoop = eventLoop
        self.acceptor = acceptor
        self.dataByteCountMax = dataByteCountMax
        handler = FlightConnectionHandler(peerName: peerName, on: eventLoop)
    }

    /// Makes a client's end, whose frames are messages of another transport.
    package convenience init(
        to peerName: String, on eventLoop: any EventLoop, dataByteCountMax: Int
    ) {
        self.init(
            peerName: peerName, on: eventLoop, acceptor: nil, dataByteCountMax: dataByteCountMax)
    }

    /// Sends frames by `send` from now on, those of one turn of the loop together. On the loop.
    package func start(_ send: @escaping ([CarriedFrame]) -> Void) {
        self.send = send
    }

    /// Puts a client's call on the connection.
    func open(_ stream: FlightStream) {
        guard stream.phase == .opening else { return }
        lastCall += 1
        let call = CarriedCall(lastCall, on: self)
        calls[lastCall] = call
        stream.openingCount += 1
        call.attach(stream)
        stream.attach(call, connection: handler)
    }

    // MARK: Frames

    func queue(_ frame: CarriedFrame) {
        guard send != nil else { return }
        outgoing.append(frame)
        guard outgoing.count == 1 else { return }
        eventLoop.assumeIsolated().execute { self.flush() }
    }

    private func flush() {
        guard !outgoing.isEmpty else { return }
        var frames: [CarriedFrame] = []
        swap(&frames, &outgoing)
        send?(frames)
    }

    /// Takes what the other end has sent, in its order. On the loop.
    package func receive(_ frames: [CarriedFrame]) {
        eventLoop.preconditionInEventLoop()
        var read: [CarriedCall] = []
        for frame in frames where !isEnded {
            guard let id = frame.call else {
                return end(.connectionEnded(handler.peerName))
            }
            // What comes for a call that is over here was on its way.
            guard let call = calls[id] ?? begin(id, frame) else { continue }
            call.receive(frame)
            if read.last !== call { read.append(call) }
        }
        for call in read { call.readCompleted() }
    }

    /// Begins a call that the other end opens with its first frame; that frame is still to be received.
    private func begin(_ id: UInt64, _ frame: CarriedFrame) -> CarriedCall? {
        guard acceptor != nil, id > lastCall, case .headers = frame else { return nil }
        lastCall = id
        let call = CarriedCall(id, on: self)
        calls[id] = call
        return call
    }

    func accept(_ headers: HPACKHeaders, isEnd: Bool, _ call: CarriedCall) -> FlightStream? {
        acceptor?.accept(headers, endStream: isEnd, transport: call, connection: handler)
    }

    func remove(_ id: UInt64) {
        calls[id] = nil
    }

    // MARK: End

    /// Ends all calls with an error, and tells the other end. From any thread.
    package func end(_ error: FlightError) {
        guard eventLoop.inEventLoop else { return eventLoop.execute { self.end(error) } }
        guard !isEnded else { return }
        isEnded = true
        handler.failure = error
        for call in Array(calls.values) { call.fail(error) }
        queue(.close)
        flush()
        send = nil
    }
}

extension FlightServer {
    /// Makes a client that calls this server from within the process, whether it listens or not.
    ///
    /// Its calls need no credentials: who runs a server may do all that it does.
    package func makeLocalClient(
        name: String, messageByteCountMax: Int, eventLoopGroup: any EventLoopGroup
    ) -> FlightClient {
        var configuration = FlightClientConfiguration(host: name, port: 0)
        configuration.messageByteCountMax = messageByteCountMax
        configuration.connectionCount = System.coreCount
        configuration.bulkConnectionCount = System.coreCount
        configuration.carrier = { [localAcceptor] eventLoop in
            let client = CarriedConnection(peerName: name, on: eventLoop)
            let server = CarriedConnection(
                peerName: "this process", on: eventLoop, acceptor: localAcceptor)
            client.start { server.receive($0) }
            server.start { client.receive($0) }
            return client
        }
        return FlightClient(configuration: configuration, eventLoopGroup: eventLoopGroup)
    }

    /// Makes the server's end of a connection whose frames are messages of another transport.
    package func accept(
        from peerName: String, on eventLoop: any EventLoop, dataByteCountMax: Int
    ) -> CarriedConnection {
        CarriedConnection(
            peerName: peerName, on: eventLoop, acceptor: localAcceptor,
            dataByteCountMax: dataByteCountMax)
    }
}

extension FlightError {
    fileprivate static func connectionEnded(_ peer: String) -> FlightError {
        FlightError(.unavailable, "\(peer) has closed the connection; try again")
    }
}
