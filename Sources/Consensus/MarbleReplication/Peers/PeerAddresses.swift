/// The addresses at which a peer is reached, as its greeting lists them.
package struct PeerAddresses: Sendable, Equatable, Codable {
    /// The peer's endpoint. The further addresses apply only to connections to this endpoint.
    package let endpoint: String
    /// The peer's addresses besides its endpoint.
    package let further: [String]

    /// The most further addresses that a node may have.
    package static let countMax: Int = 7
    /// The longest DNS name, a colon and a port. The limits keep a greeting from inflating `identity.json`.
    private static let byteCountMax: Int = 253 + 1 + 5

    /// Returns `nil` if the greeting lists no further address that is usable.
    package init?(_ hello: RaftHello) {
        func fits(_ address: String) -> Bool { address.utf8.count <= Self.byteCountMax }
        endpoint = hello.endpoint
        further = Array(hello.addresses.lazy.filter(fits).prefix(Self.countMax))
        guard fits(endpoint), !further.isEmpty else { return nil }
    }
}
