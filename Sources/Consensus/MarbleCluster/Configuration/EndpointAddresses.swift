internal import Foundation
internal import NIOCore
internal import NIOPosix

/// Recognizes different spellings of one endpoint, such as a name and its address.
enum EndpointAddresses {
    /// The endpoints among `candidates` that denote the same socket as `endpoint`.
    ///
    /// - Parameter resolves: whether hosts are looked up; otherwise only their names are compared.
    static func aliases(
        of endpoint: String, among candidates: [String], resolves: Bool
    ) async -> Set<String> {
        guard let own = try? Endpoint(endpoint) else { return [] }
        return await withTaskGroup(of: String?.self) { tasks in
            for candidate in candidates where candidate != endpoint {
                guard let other = try? Endpoint(candidate), other.port == own.port else { continue }
                tasks.addTask {
                    if name(own.host) == name(other.host) { return candidate }
                    guard resolves else { return nil }
                    let isSame = try? await NIOThreadPool.singleton.runIfActive {
                        !addresses(of: own.host).isDisjoint(with: addresses(of: other.host))
                    }
                    return isSame == true ? candidate : nil
                }
            }
            var aliases: Set<String> = []
            for await case let alias? in tasks { aliases.insert(alias) }
            return aliases
        }
    }

    private static func name(_ host: String) -> String {
        (host.hasSuffix(".") ? String(host.dropLast()) : host).lowercased()
    }

    /// All addresses of a host in their canonical text; none if it can't be resolved. Blocks.
    private static func addresses(of host: String) -> Set<String> {
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, nil, &list) == 0, let list else { return [] }
        defer { freeaddrinfo(list) }
        var addresses: Set<String> = []
        for info in sequence(first: list.pointee, next: { $0.ai_next?.pointee }) {
            guard let raw = UnsafeRawPointer(info.ai_addr) else { continue }
            let address =
                switch info.ai_family {
                case AF_INET: SocketAddress(raw.load(as: sockaddr_in.self)).ipAddress
                case AF_INET6: SocketAddress(raw.load(as: sockaddr_in6.self)).ipAddress
                default: String?.none
                }
            switch address {
            // A connection to the unspecified address reaches the loopback interface.
            case "0.0.0.0": addresses.insert("127.0.0.1")
            case "::": addresses.insert("::1")
            case let address?: addresses.insert(String(address.trimmingPrefix("::ffff:")))
            case nil: break
            }
        }
        return addresses
    }
}
