internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// The second stream to a peer, on a connection of its own, for `RaftLane.bulk`. It is opened with
/// its first message. The peer treats it like any other stream, so it works with every release.
/// It lives on the group's event loop.
final class BulkLane: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because references travel to the loop; everything is touched on the loop only.

    private enum Phase {
        case idle
        /// With the messages that wait for the answer.
        case greeting(Connection, [FlightData])
        case open(Connection, since: NIODeadline)
    }

    private struct Connection {
        var client: FlightClient
        var stream: FlightStream
    }

    private let eventLoop: any EventLoop
    private unowned let link: PeerLink
    private var phase = Phase.idle
    private var pause = ReconnectPause()
    private var pausedUntil: NIODeadline = .distantPast
    private var unavailableUntil: NIODeadline = .distantPast
    private var timeout: Scheduled<Void>?

    private static let greetingTimeout: TimeAmount = .seconds(10)
    /// How long the control lane substitutes after a failure to connect.
    private static let retryInterval: TimeAmount = .seconds(5)

    init(link: PeerLink, eventLoop: any EventLoop) {
        self.link = link
        self.eventLoop = eventLoop
    }

    /// False for a while after the peer has failed to accept a second connection.
    var isAvailable: Bool {
        guard case .idle = phase else { return true }
        return .now() >= unavailableUntil
    }

    /// Whether `send` may be called: the queue has space, and the stream hasn't just broken.
    var hasSpace: Bool {
        switch phase {
        case .idle: .now() >= pausedUntil
        case .greeting(_, let waiting):
            waiting.reduce(0) { $0 + $1.byteCount } < PeerLink.queuedByteCountMax
        case .open(let connection, _):
            connection.stream.pendingByteCount < PeerLink.queuedByteCountMax
        }
    }

    var estimate: FlightLinkEstimate? {
        guard case .open(let connection, _) = phase else { return nil }
        return connection.stream.linkEstimate
    }

    /// Queues a message; false if the node is stopping.
    func send(_ data: FlightData) -> Bool {
        switch phase {
        case .idle:
            guard let client = link.clients.makeBulkClient(for: link.endpoint),
                let stream = link.openStream(with: client, delegate: self)
            else { return false }
            phase = .greeting(Connection(client: client, stream: stream), [data])
            timeout = eventLoop.scheduleTask(in: Self.greetingTimeout) { stream.cancel() }
        case .greeting(let connection, let waiting):
            phase = .greeting(connection, waiting + [data])
        case .open(let connection, _):
            connection.stream.send(data)
        }
        return true
    }

    /// Drops the connection and its queued messages. The next message opens a new one.
    func close() {
        timeout?.cancel()
        let before = phase
        phase = .idle
        (pausedUntil, unavailableUntil) = (.distantPast, .distantPast)
        switch before {
        case .idle: break
        case .greeting(let connection, _), .open(let connection, _):
            connection.stream.cancel()
            link.clients.close(connection.client)
        }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard case .greeting(let connection, let waiting) = phase, connection.stream === stream,
            let first = messages.first
        else { return }
        guard let hello = try? first.raftEnvelope().hello, link.isConnected(to: hello) else {
            return stream.cancel()
        }
        timeout?.cancel()
        phase = .open(connection, since: .now())
        for data in waiting { stream.send(data) }
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        let error = error ?? PeerLink.closedByPeer
        switch phase {
        case .greeting(let connection, let waiting) where connection.stream === stream:
            close()
            unavailableUntil = .now() + Self.retryInterval
            link.bulkLaneFailed(error, unsent: waiting)
        case .open(let connection, let since) where connection.stream === stream:
            close()
            pause.connectionEnded(after: .nanoseconds((.now() - since).nanoseconds))
            pausedUntil = .now() + TimeAmount(pause.next())
            link.bulkLaneFailed(error, unsent: nil)
        case .idle, .greeting, .open:
            break
        }
    }
}
