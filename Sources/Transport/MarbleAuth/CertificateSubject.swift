internal import Foundation

/// Whom a certificate is for: a node, known by its hosts, or a client, known by its name.
package struct CertificateSubject: Sendable, Equatable {
    /// The client's name, or the node's first host as it was written.
    package let name: String
    /// Empty for clients.
    package let hosts: [CertificateHost]

    /// The longest common name that X.509 allows (RFC 5280, appendix A.1).
    private static let commonNameCharacterCountMax = 64

    /// A node that is called by any of these hosts.
    /// - Returns: `nil` without hosts.
    package init?(hosts: [CertificateHost]) {
        guard let first = hosts.first else { return nil }
        name = first.text
        self.hosts = hosts
    }

    /// - Returns: `nil` for a name that an access list or a certificate can't hold, or that is no file's name.
    package init?(client name: String) {
        guard !name.isEmpty, name.unicodeScalars.count <= Self.commonNameCharacterCountMax,
            !name.hasPrefix("."), !name.contains("/"),
            !name.unicodeScalars.contains(where: {
                $0.properties.isWhitespace || $0.properties.generalCategory == .control
            })
        else { return nil }
        self.name = name
        hosts = []
    }

    /// What the certificate's subject is called. Of a node only the alternative names count.
    var commonName: String {
        name.unicodeScalars.count <= Self.commonNameCharacterCountMax ? name : "node"
    }
}

/// A name or an address by which a node is called.
package enum CertificateHost: Sendable, Equatable {
    /// A DNS name in ASCII, of which the first label may be `*`.
    case name(String)
    /// The bytes of an IPv4 or IPv6 address.
    case address([UInt8])

    /// - Returns: `nil` for what is neither; so for an endpoint, which has a port.
    package init?(_ text: String) {
        if let address = Self.address(text, AF_INET, 4) ?? Self.address(text, AF_INET6, 16) {
            self = .address(address)
            return
        }
        let labels = text.split(separator: ".", omittingEmptySubsequences: false)
        guard text.utf8.count <= 253, let last = labels.last,
            // The top-level domain is never a number: that would be a mistyped address.
            !last.utf8.allSatisfy({ (0x30...0x39).contains($0) })
        else { return nil }
        let others = labels.count > 1 && labels[0] == "*" ? labels.dropFirst() : labels[...]
        guard others.allSatisfy(Self.isLabel) else { return nil }
        self = .name(text.lowercased())
    }

    package var text: String {
        switch self {
        case .name(let name): return name
        case .address(let bytes):
            var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
            inet_ntop(
                bytes.count == 4 ? AF_INET : AF_INET6, bytes, &text, socklen_t(text.count))
            return String(
                decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        }
    }

    private static func address(_ text: String, _ family: Int32, _ byteCount: Int) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        return inet_pton(family, text, &bytes) == 1 ? bytes : nil
    }

    /// Letters, digits, hyphens and, as in some containers' names, underscores.
    private static func isLabel(_ label: Substring) -> Bool {
        (1...63).contains(label.utf8.count) && !label.hasPrefix("-") && !label.hasSuffix("-")
            && label.utf8.allSatisfy {
                switch $0 {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }
}
