package import Logging
package import MarbleFlight
internal import NIOConcurrencyHelpers
package import NIOCore

/// The network below a node's calls to other nodes: it selects the byte stream of each connection, and knows each peer's zone
/// and link. Safe to use from any thread.
package final class PeerNetwork: Sendable {
    private struct State {
        var settings: PeerNetworkSettings
        /// The zones from the peers' greetings, by endpoint.
        var zones: [String: String] = [:]
    }

    private let links = FlightLinkRegistry()
    private let state: NIOLockedValueBox<State>
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger

    /// Creates a network that isn't started.
    package init(
        settings: PeerNetworkSettings, eventLoopGroup: any EventLoopGroup, logger: Logger
    ) {
        state = NIOLockedValueBox(State(settings: settings))
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
    }

    /// Replaces the settings. Call it before the network is applied to a configuration.
    func adopt(_ settings: PeerNetworkSettings) {
        state.withLockedValue { $0.settings = settings }
    }

    private var linkOptions: FlightLinkOptions {
        var options = FlightLinkOptions()
        options.registry = links
        options.compression =
            switch state.withLockedValue({ $0.settings.compression }) {
            case .auto: .automatic
            case .off: .off
            case .always: .always
            }
        return options
    }

    /// Makes a client connect to peers through this network.
    package func apply(to configuration: inout FlightClientConfiguration) {
        configuration.link = linkOptions
    }

    /// Makes the node's server negotiate links with peers.
    package func apply(to configuration: inout FlightServerConfiguration) {
        configuration.link = linkOptions
    }

    /// Records an accepted greeting or answer of a peer.
    ///
    /// - Returns: Whether the streams to that peer should be opened again, because their connections are being replaced.
    func learn(_ hello: RaftHello) -> Bool {
        state.withLockedValue { $0.zones[hello.endpoint] = hello.zone.isEmpty ? nil : hello.zone }
        return false
    }

    /// The zone of the peer at an endpoint; `nil` if it has none or hasn't greeted this node.
    package func zone(of endpoint: String) -> String? {
        state.withLockedValue { $0.zones[endpoint] }
    }

    /// The measurements of the link to a peer; `nil` without a measured connection.
    package func linkEstimate(to endpoint: String) -> FlightLinkEstimate? {
        links.estimate(to: endpoint)
    }

    /// The round-trip time to a peer, without queueing; `nil` without a measured connection.
    package func roundTrip(to endpoint: String) -> Duration? {
        linkEstimate(to: endpoint)?.roundTrip
    }
}
