package import NIOCore

/// Whose share of a ``MemoryAccount`` a reservation uses.
package struct MemoryOwner: Sendable, Equatable {
    enum Key: Sendable, Hashable {
        case user(String)
        case host(UInt64, UInt64)
        /// A caller in this process, or on a Unix domain socket.
        case local
        case node
    }

    let key: Key
    private(set) var isOperator: Bool = false

    /// The node's own work, such as refreshes. It is counted, but is never refused and takes nothing from clients.
    package static let node: MemoryOwner = MemoryOwner(key: .node)

    init(key: Key) { self.key = key }

    /// A client is known by its authenticated name, or else by its host. So is a peer that forwards a client's work.
    package init(identity: FlightIdentity?, address: SocketAddress?) {
        if let identity {
            key = .user(identity.name)
            isOperator = identity.role == .admin && identity.grants == nil
            return
        }
        // The offsets are those of `sin_addr` and `sin6_addr`. Formatting the address would cost more than a reservation.
        switch address {
        case .v4(let host):
            key = withUnsafeBytes(of: host.address) {
                .host(0, UInt64($0.loadUnaligned(fromByteOffset: 4, as: UInt32.self)))
            }
        case .v6(let host):
            key = withUnsafeBytes(of: host.address) {
                .host(
                    $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self),
                    $0.loadUnaligned(fromByteOffset: 16, as: UInt64.self))
            }
        case .unixDomainSocket, nil: key = .local
        }
    }

    /// The same caller, whose small requests may use the operators' reserve.
    package var asOperator: MemoryOwner {
        var owner = self
        owner.isOperator = true
        return owner
    }
}
