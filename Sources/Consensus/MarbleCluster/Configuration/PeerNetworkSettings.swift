/// How a node connects to the other nodes of its cluster. The settings may differ between nodes.
public struct PeerNetworkSettings: Sendable, Equatable {
    /// When a node compresses the data that it sends to other nodes.
    public enum Compression: String, Sendable, CaseIterable {
        /// On links that are slower than the codec, if the data compresses.
        case auto
        /// Never.
        case off
        /// On every link.
        case always
    }

    /// Whether connections between nodes use RDMA.
    public enum RDMA: String, Sendable, CaseIterable {
        /// Connections use TCP.
        case off
        /// Connections use RDMA if both nodes support it, and TCP otherwise.
        case auto
        /// The node does not start without RDMA, and does not connect to other nodes over TCP.
        case required
    }

    /// The maximum number of ``addresses``.
    public static let addressCountMax: Int = 7

    /// Further addresses at which other nodes reach this node, besides its endpoint.
    public var addresses: [Endpoint] = []
    /// The compression of the data that this node sends.
    public var compression: Compression = .auto
    /// The use of RDMA.
    public var rdma: RDMA = .off

    /// Creates the default settings: one address, automatic compression, and TCP.
    public init() {}

    /// Checks the settings of the node at `endpoint`.
    package func validate(endpoint: Endpoint) throws(RaftError) {
        func refuse(_ reason: String) -> RaftError {
            RaftError(.invalidConfiguration, "peer_addresses (--peer-addresses) \(reason)")
        }
        guard addresses.count <= Self.addressCountMax else {
            throw refuse("lists more than \(Self.addressCountMax) addresses")
        }
        for address in addresses
        where address.port == 0 || ["0.0.0.0", "::"].contains(address.host) {
            throw refuse(
                "lists \(address), which other nodes can't connect to; specify this node's own address and a port"
            )
        }
        var seen: Set<Endpoint> = [endpoint]
        for address in addresses where !seen.insert(address).inserted {
            throw refuse(
                address == endpoint
                    ? "lists the endpoint \(endpoint); list only the further addresses"
                    : "lists \(address) twice")
        }
    }
}
