internal import Crypto
package import Foundation
package import MarbleFlight
internal import SwiftASN1
internal import X509

/// Signs certificates for nodes and clients that have no authority of their own. It takes the time as an
/// argument and touches no file.
package struct CertificateAuthority {
    /// A certificate and its key, both in PEM.
    package struct Identity: Sendable {
        package let certificate: String
        package let key: String
        /// When the certificate ends.
        package let expiry: Date
    }

    package let identity: Identity
    private let certificate: Certificate
    private let key: Certificate.PrivateKey

    /// Clocks differ: what is signed is valid on a machine whose clock is late by up to this many seconds.
    private static let clockDifference: TimeInterval = 3600

    /// Makes a new authority, whose certificates are valid from `now` on.
    package init(now: Date, expiry: Date) throws(FlightError) {
        let key = P256.Signing.PrivateKey()
        let signingKey = Certificate.PrivateKey(key)
        do {
            let name = try DistinguishedName { CommonName("MarbleDB authority") }
            certificate = try Certificate(
                version: .v3, serialNumber: .init(), publicKey: signingKey.publicKey,
                notValidBefore: now - Self.clockDifference, notValidAfter: expiry, issuer: name,
                subject: name,
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
                    Critical(KeyUsage(keyCertSign: true, cRLSign: true))
                    SubjectKeyIdentifier(hash: signingKey.publicKey)
                },
                issuerPrivateKey: signingKey)
            identity = Identity(
                certificate: try certificate.serializeAsPEM().pemString + "\n",
                key: key.pemRepresentation + "\n", expiry: certificate.notValidAfter)
        } catch {
            throw FlightError(.internal, "the CA can't be created: \(error)", cause: error)
        }
        self.key = signingKey
    }

    /// Takes up an authority that is there.
    /// - Throws: `failedPrecondition` with what is wrong with the two texts.
    package init(certificate text: String, key keyText: String) throws(FlightError) {
        do {
            certificate = try Certificate(pemEncoded: text)
            key = try Certificate.PrivateKey(pemEncoded: keyText)
        } catch {
            throw FlightError(
                .failedPrecondition, "the files aren't a certificate and a key in PEM (\(error))",
                cause: error)
        }
        guard key.publicKey == certificate.publicKey else {
            throw FlightError(.failedPrecondition, "the key doesn't match the certificate")
        }
        guard case .isCertificateAuthority = try? certificate.extensions.basicConstraints else {
            throw FlightError(.failedPrecondition, "the certificate isn't a CA certificate")
        }
        identity = Identity(certificate: text, key: keyText, expiry: certificate.notValidAfter)
    }

    /// Whether this authority has signed a certificate.
    package func hasIssued(_ text: String) -> Bool {
        guard let issued = try? Certificate(pemEncoded: text) else { return false }
        return certificate.publicKey.isValidSignature(issued.signature, for: issued)
    }

    /// Signs a certificate for a new key.
    /// - Parameter expiry: When it ends, unless the authority ends before.
    /// - Throws: `failedPrecondition` if the authority has ended.
    package func issue(
        to subject: CertificateSubject, now: Date, expiry: Date
    ) throws(FlightError) -> Identity {
        guard now < certificate.notValidAfter else {
            throw FlightError(.failedPrecondition, "the CA certificate has expired")
        }
        let subjectKey = P256.Signing.PrivateKey()
        let publicKey = Certificate.PublicKey(subjectKey.publicKey)
        do {
            let issuerKeyIdentifier =
                try certificate.extensions.subjectKeyIdentifier
                ?? SubjectKeyIdentifier(hash: certificate.publicKey)
            let issued = try Certificate(
                version: .v3, serialNumber: .init(), publicKey: publicKey,
                notValidBefore: max(now - Self.clockDifference, certificate.notValidBefore),
                notValidAfter: min(expiry, certificate.notValidAfter),
                issuer: certificate.subject,
                subject: try DistinguishedName { CommonName(subject.commonName) },
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.notCertificateAuthority)
                    Critical(KeyUsage(digitalSignature: true))
                    try ExtendedKeyUsage(subject.usages)
                    if !subject.hosts.isEmpty {
                        SubjectAlternativeNames(subject.hosts.map(\.generalName))
                    }
                    SubjectKeyIdentifier(hash: publicKey)
                    AuthorityKeyIdentifier(keyIdentifier: issuerKeyIdentifier.keyIdentifier)
                },
                issuerPrivateKey: key)
            return Identity(
                certificate: try issued.serializeAsPEM().pemString + "\n",
                key: subjectKey.pemRepresentation + "\n", expiry: issued.notValidAfter)
        } catch {
            throw FlightError(
                .internal, "no certificate can be issued for \(subject.name): \(error)",
                cause: error)
        }
    }
}

extension CertificateSubject {
    /// Nodes call each other, so they are clients too.
    fileprivate var usages: [ExtendedKeyUsage.Usage] {
        hosts.isEmpty ? [.clientAuth] : [.serverAuth, .clientAuth]
    }

    /// The subject of a certificate that was made for one.
    /// - Returns: `nil` for a certificate of another kind.
    package init?(certificate text: String) {
        guard let certificate = try? Certificate(pemEncoded: text) else { return nil }
        if let names = try? certificate.extensions.subjectAlternativeNames {
            let hosts = names.compactMap(CertificateHost.init(generalName:))
            guard hosts.count == names.count else { return nil }
            self.init(hosts: hosts)
            return
        }
        let names = certificate.subject.flatMap { $0 }
            .filter { $0.type == .RDNAttributeType.commonName }
        guard names.count == 1, let name = String(names[0].value) else { return nil }
        self.init(client: name)
    }
}

extension CertificateHost {
    fileprivate var generalName: GeneralName {
        switch self {
        case .name(let name): .dnsName(name)
        case .address(let bytes): .ipAddress(ASN1OctetString(contentBytes: bytes[...]))
        }
    }

    fileprivate init?(generalName: GeneralName) {
        switch generalName {
        case .dnsName(let name): self.init(name)
        case .ipAddress(let address) where [4, 16].contains(address.bytes.count):
            self = .address(Array(address.bytes))
        default: return nil
        }
    }
}
