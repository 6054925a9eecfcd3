import NIOConcurrencyHelpers
import NIOCore

/// A server's health, as its gRPC health service reports it to load balancers and probes.
///
/// ```swift
/// let health = FlightHealth(.notServing)
/// configuration.health = health
/// let server = FlightServer(configuration: configuration, service: MyService())
/// try await server.start()
/// …
/// health.set(.serving)
/// ```
///
/// A server that is shutting down reports that it isn't serving, regardless of the status that was
/// set. Source: gRPC, `doc/health-checking.md`.
public final class FlightHealth: Sendable {
    /// A health status. Raw values are the numbers on the wire.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Status: UInt64, Sendable, Hashable {
        /// The status hasn't been determined yet.
        case unknown = 0
        /// The service is accepting calls.
        case serving = 1
        /// The service isn't accepting calls.
        case notServing = 2
    }

    private struct State {
        var statuses: [String: Status]
        var hasEnded = false
        var watchers: [Int: @Sendable () -> Void] = [:]
        var watcherCount = 0
    }

    private let state: NIOLockedValueBox<State>
    private let check: (@Sendable () -> Status)?
    /// How often the health is checked while a client watches; `nil` if changes are set.
    let checkInterval: TimeAmount?

    /// Creates the health state for one server, to be updated with ``set(_:for:)``.
    public init(_ status: Status = .serving) {
        state = NIOLockedValueBox(State(statuses: ["": status]))
        check = nil
        checkInterval = nil
    }

    /// Creates the health state for one server, to be evaluated when a client requests it.
    /// - Parameters:
    ///   - interval: The polling interval while a client is watching.
    ///   - check: Returns the health of the whole server. It may be called from any thread and must
    ///     not block.
    public init(interval: Duration = .seconds(1), check: @escaping @Sendable () -> Status) {
        state = NIOLockedValueBox(State(statuses: [:]))
        self.check = check
        checkInterval = TimeAmount(interval)
    }

    /// Sets the status that is reported from now on.
    /// - Parameters:
    ///   - status: The service's status.
    ///   - service: The service name that clients query. The empty string and
    ///     `arrow.flight.protocol.FlightService` both refer to the whole server.
    public func set(_ status: Status, for service: String = "") {
        let name = Self.name(of: service)
        let watchers = state.withLockedValue { state in
            state.statuses[name] = status
            return Array(state.watchers.values)
        }
        for watcher in watchers { watcher() }
    }

    /// The status that is reported; `nil` for a service that isn't known.
    public func status(of service: String = "") -> Status? {
        let name = Self.name(of: service)
        let (status, hasEnded) = state.withLockedValue { ($0.statuses[name], $0.hasEnded) }
        let isChecked = status == nil && name.isEmpty
        guard isChecked || status != nil else { return nil }
        return hasEnded ? .notServing : status ?? check?() ?? .unknown
    }

    /// The names of all services that are known; the whole server has two.
    var services: [String] {
        let names = state.withLockedValue { $0.statuses.keys.filter { !$0.isEmpty } }
        return ["", FlightMethod.serviceName] + names.sorted()
    }

    /// The name that a service's status is stored under.
    private static func name(of service: String) -> String {
        service == FlightMethod.serviceName ? "" : service
    }

    var hasEnded: Bool { state.withLockedValue { $0.hasEnded } }

    /// The server stops.
    func end() {
        let watchers = state.withLockedValue { state in
            state.hasEnded = true
            return Array(state.watchers.values)
        }
        for watcher in watchers { watcher() }
    }

    /// Calls `body` after each change, on the thread that makes it.
    /// - Returns: A number for ``unwatch(_:)``.
    func watch(_ body: @escaping @Sendable () -> Void) -> Int {
        state.withLockedValue { state in
            state.watcherCount += 1
            state.watchers[state.watcherCount] = body
            return state.watcherCount
        }
    }

    func unwatch(_ number: Int) {
        state.withLockedValue { $0.watchers[number] = nil }
    }
}
