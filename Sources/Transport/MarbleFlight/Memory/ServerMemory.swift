/// A service that chooses the error of a call which the server refuses before its request has arrived.
package protocol RefusingService: FlightService {
    /// Called on the event loop, possibly before the caller is authenticated.
    func status(of refusal: FlightError, for call: FlightCall) -> FlightError
}

/// Decides which memory pays for the input of a server's calls.
final class ServerMemory: Sendable {
    enum Payer {
        /// A client, or a peer that forwards a client's stream.
        case client
        /// A peer's single request. Nodes send these to each other while they hold memory, so a shared pool could deadlock.
        case peer
        /// Replication, whose reserve is the server's ``BufferBudget``.
        case raft
    }

    /// While a server has more calls than this, each further call of a busy connection is charged.
    private static let freeCallCount: Int = 256
    private static let freeCallCountOfConnection: Int = 2
    private static let callByteCount: Int = 64 << 10

    let account: MemoryAccount
    /// Pays for the windows that grow on a long link, other than Raft's.
    let windows: BufferBudget
    private let service: any FlightService

    init(_ account: MemoryAccount, service: any FlightService) {
        (self.account, self.service) = (account, service)
        windows = BufferBudget(byteCountMax: account.limitByteCount / 2)
    }

    func payer(of stream: FlightStream) -> Payer {
        guard stream.method != .doPut, stream.method != .handshake,
            stream.identity?.role == .peer
                || service.requiredRole(for: stream.method, metadata: stream.metadata) == .peer
        else { return .client }
        return stream.method == .doExchange ? .raft : .peer
    }

    /// The error for a call whose request is refused.
    func status(of refusal: FlightError, for stream: FlightStream) -> FlightError {
        (service as? any RefusingService)?.status(of: refusal, for: FlightCall(stream: stream))
            ?? refusal
    }

    /// Reserves the state of a call, and the input that ``InboundMemory`` doesn't count; nil if the call is free.
    func admit(_ stream: FlightStream, openCallCount: Int) throws(FlightError) -> MemoryReservation?
    {
        guard openCallCount > Self.freeCallCount,
            stream.connection?.http2?.streamCount ?? 0 > Self.freeCallCountOfConnection,
            payer(of: stream) == .client
        else { return nil }
        return try stream.memory.reserve(Self.callByteCount, for: .connection)
    }
}
