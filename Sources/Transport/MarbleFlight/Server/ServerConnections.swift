import NIOConcurrencyHelpers
import NIOCore

/// The connections of a server: which are open, and which more may come.
final class ServerConnections: Sendable {
    enum Admission {
        case ordinary
        /// Accepted beyond the limit, for the calls that are allowed there.
        case reserved(ReservedConnection)
        /// All connections are in use, or the server is stopping.
        case refused
    }

    private struct State {
        var open: [ObjectIdentifier: any Channel] = [:]
        /// Those over the limit.
        var reserved: [ObjectIdentifier: ReservedConnection.Use] = [:]
        var limits: ConnectionLimits
        var isClosed = false
        var lastWarning: NIODeadline?

        var hasPlace: Bool { open.count - reserved.count < limits.ordinaryMax }
    }

    private static let warningInterval = TimeAmount.minutes(1)

    private let state: NIOLockedValueBox<State>

    init(_ configuration: FlightServerConfiguration) {
        state = NIOLockedValueBox(
            State(
                limits: ConnectionLimits(configuration, fileLimit: .max, openFileCount: 0)))
    }

    var limits: ConnectionLimits {
        get { state.withLockedValue { $0.limits } }
        set { state.withLockedValue { $0.limits = newValue } }
    }

    var count: Int { state.withLockedValue { $0.open.count } }

    var all: [any Channel] { state.withLockedValue { Array($0.open.values) } }

    /// Lets no further connection in.
    func close() { state.withLockedValue { $0.isClosed = true } }

    /// Whether the server is stopping.
    var isClosed: Bool { state.withLockedValue { $0.isClosed } }

    func admit(_ channel: any Channel) -> Admission {
        let key = ObjectIdentifier(channel)
        return state.withLockedValue { state in
            guard !state.isClosed else { return .refused }
            if state.hasPlace {
                state.open[key] = channel
                return .ordinary
            }
            guard state.reserved.count < state.limits.reservedMax else { return .refused }
            state.open[key] = channel
            state.reserved[key] = .unknown
            return .reserved(ReservedConnection(key: key, connections: self))
        }
    }

    func remove(_ channel: any Channel) {
        let key = ObjectIdentifier(channel)
        state.withLockedValue {
            $0.open[key] = nil
            $0.reserved[key] = nil
        }
    }

    /// Whether it is time to say again that clients are refused.
    func isWarningDue() -> Bool {
        let now = NIODeadline.now()
        return state.withLockedValue { state in
            guard !state.isClosed else { return false }
            if let last = state.lastWarning, now - last < Self.warningInterval { return false }
            state.lastWarning = now
            return true
        }
    }

    /// Gives a connection one of the ordinary places, if there is one by now.
    fileprivate func takePlace(_ key: ObjectIdentifier) -> Bool {
        state.withLockedValue { state in
            guard state.reserved[key] != nil else { return true }
            guard state.hasPlace else { return false }
            state.reserved[key] = nil
            return true
        }
    }

    /// - Returns: what was known of its use before.
    fileprivate func setUse(
        _ use: ReservedConnection.Use, of key: ObjectIdentifier
    ) -> ReservedConnection.Use? {
        state.withLockedValue { state in
            guard let before = state.reserved[key] else { return nil }
            state.reserved[key] = use
            return before
        }
    }

    /// Half of the reserve always remains for other servers.
    fileprivate func admitOperator(_ key: ObjectIdentifier, countMax: Int) -> Bool {
        state.withLockedValue { state in
            let count = state.reserved.values.count { $0 == .administration }
            guard state.reserved[key] != nil, count < min(countMax, state.limits.reservedMax / 2)
            else { return false }
            state.reserved[key] = .administration
            return true
        }
    }

    fileprivate func use(of key: ObjectIdentifier) -> ReservedConnection.Use? {
        state.withLockedValue { $0.reserved[key] }
    }
}

/// A connection that was accepted beyond the server's limit. Other servers and operators may keep using it; other clients
/// get an answer, and then the connection is closed.
struct ReservedConnection: Sendable {
    enum Use: Sendable {
        /// No call has decided its use yet.
        case unknown
        /// Another server uses it.
        case peer
        /// An operator has logged in on it.
        case administration
        /// A client's call was refused on it.
        case refused
    }

    fileprivate let key: ObjectIdentifier
    fileprivate let connections: ServerConnections

    /// Whether it is still beyond the limit. If not, it counts as an ordinary connection from now on.
    var isOverLimit: Bool { !connections.takePlace(key) }

    /// Whether neither another server nor an operator uses it.
    var isUnused: Bool { ![.peer, .administration].contains(connections.use(of: key)) }

    /// Keeps the connection open, unless too many operators have one already.
    func keepForOperator(countMax: Int) -> Bool {
        connections.admitOperator(key, countMax: countMax)
    }

    /// Keeps the connection open, as another server uses it.
    func keepForPeer() { _ = connections.setUse(.peer, of: key) }

    /// Records that a client's call was refused on it.
    /// - Returns: whether this is the first call on it: no refusal or other server was recorded before.
    func refuse() -> Bool { connections.setUse(.refused, of: key) == .unknown }

    /// The error that a refused client gets.
    var refusal: FlightError {
        FlightError(
            .unavailable,
            "the server has \(connections.limits.ordinaryMax) connections, which is its limit; close"
                + " idle connections, use another server, or raise the server's limit of"
                + " open files (ulimit -n) or its memory budget")
    }
}
