package import Foundation
internal import NIOCore
internal import SwiftASN1
internal import X509

/// Whether a node's certificate will be accepted by whoever connects to it.
package struct CertificateCheck: Sendable {
    /// When the first certificate of the chain ends.
    package let expiry: Date
    /// What is wrong, each in a sentence without its end.
    package private(set) var flaws: [String] = []

    /// - Parameters:
    ///   - chain: the certificate and those between it and its authority (PEM).
    ///   - key: the certificate's private key (PEM).
    ///   - roots: the authorities that the other nodes trust (PEM); nil if they are the system's, which aren't checked.
    ///   - host: the name or address that others connect to.
    /// - Throws: what can't be read.
    package init(
        chain: String, key: String, roots: String?, host: String, now: Date
    ) async throws(CertificateUnreadable) {
        let certificates = try Self.certificates(chain, "the certificate file")
        let leaf = certificates[0]
        expiry = leaf.notValidAfter
        guard let key = try? Certificate.PrivateKey(pemEncoded: key) else {
            throw CertificateUnreadable("the key file contains no valid PEM private key")
        }
        if key.publicKey != leaf.publicKey { flaws.append("the key doesn't match the certificate") }
        if now > leaf.notValidAfter { flaws.append("the certificate has expired") }
        if now < leaf.notValidBefore {
            flaws.append("the certificate isn't valid yet, or this machine's clock is wrong")
        }
        let names = Self.names(leaf)
        if !names.contains(where: { $0.matches(host) }) {
            let list = names.map(\.text).joined(separator: ", ")
            flaws.append(
                "the certificate isn't for \(host), but for \(list.isEmpty ? "no name" : list)")
        }
        guard let roots else { return }
        var verifier = Verifier(
            rootCertificates: CertificateStore(
                try Self.certificates(roots, "the CA file"))
        ) { AnyValidity() }
        let result = await verifier.validate(
            leaf: leaf, intermediates: CertificateStore(certificates.dropFirst()))
        if case .couldNotValidate = result {
            flaws.append("the certificate isn't signed by a CA that the nodes trust")
        }
    }

    private static func certificates(
        _ text: String, _ name: String
    ) throws(CertificateUnreadable) -> [Certificate] {
        let blocks = (try? PEMDocument.parseMultiple(pemString: text)) ?? []
        let certificates = blocks.filter { $0.discriminator == "CERTIFICATE" }
            .compactMap { try? Certificate(derEncoded: $0.derBytes) }
        guard !certificates.isEmpty else {
            throw CertificateUnreadable("\(name) contains no valid PEM certificate")
        }
        return certificates
    }

    /// A name or an address that a certificate is for.
    private struct Name {
        var text: String

        func matches(_ host: String) -> Bool {
            let (name, host) = (text.lowercased(), host.lowercased())
            guard name.hasPrefix("*.") else { return name == host }
            return host.firstIndex(of: ".").map { host[$0...] == name.dropFirst() } ?? false
        }
    }

    private static func names(_ certificate: Certificate) -> [Name] {
        let alternatives = try? certificate.extensions.subjectAlternativeNames
        return (alternatives ?? SubjectAlternativeNames([])).compactMap { name in
            switch name {
            case .dnsName(let name): return Name(text: name)
            case .ipAddress(let bytes):
                let address = try? SocketAddress(
                    packedIPAddress: ByteBuffer(bytes: bytes.bytes), port: 0)
                return address?.ipAddress.map { Name(text: $0) }
            default: return nil
            }
        }
    }

    /// Only signatures count: dates and names are checked, and explained, one by one.
    private struct AnyValidity: VerifierPolicy {
        let verifyingCriticalExtensions: [ASN1ObjectIdentifier] = [
            .X509ExtensionID.basicConstraints, .X509ExtensionID.keyUsage,
            .X509ExtensionID.extendedKeyUsage, .X509ExtensionID.subjectAlternativeName,
            .X509ExtensionID.nameConstraints,
        ]

        mutating func chainMeetsPolicyRequirements(
            chain: UnverifiedCertificateChain
        ) -> PolicyEvaluationResult { .meetsPolicy }
    }
}

/// A file that holds no certificate, or no key.
package struct CertificateUnreadable: Error {
    package let message: String

    init(_ message: String) { self.message = message }
}
