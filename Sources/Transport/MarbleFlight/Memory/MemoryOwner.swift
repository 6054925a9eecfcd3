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

    /// A client is known by its authenticated name, or else by its host.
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

    /// The text by which another node knows the same client; nil unless it has a name or a host.
    package var header: String? {
        switch key {
        case .user(let name): "user \(Base64.encode(Array(name.utf8), isPadded: true))"
        case .host(let high, let low): "host \(high) \(low)"
        case .local, .node: nil
        }
    }

    package init?(header: String) {
        let words = header.split(separator: " ")
        if words.count == 2, words[0] == "user", let name = Base64.decode(String(words[1])) {
            key = .user(String(decoding: name, as: UTF8.self))
        } else if words.count == 3, words[0] == "host", let high = UInt64(words[1]),
            let low = UInt64(words[2])
        {
            key = .host(high, low)
        } else {
            return nil
        }
    }

    /// The same caller, whose small requests may use the operators' reserve.
    package var asOperator: MemoryOwner {
        var owner = self
        owner.isOperator = true
        return owner
    }
}
