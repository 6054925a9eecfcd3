internal import Foundation
internal import MarbleFlight

/// The access list, and the token that the node itself presents to the other nodes of its cluster. They are
/// loaded and checked together: with a list that lacks the nodes' token or certificate, the cluster's nodes
/// would refuse each other.
struct NodeAccess: Sendable {
    let list: AccessList
    /// The list's digest, which is computed only once.
    let digest: String
    /// The token that the node presents.
    let peerToken: String?

    private static let certificateByteCountMax = 4 << 20

    /// Reads the files. Blocking.
    /// - Throws: `FAILED_PRECONDITION` that names the file which can't be used, or says that the list has no
    ///   valid entry for the node.
    init(listPath: String, peer: AuthConfiguration.Peer?) throws(FlightError) {
        list = try AccessList(
            WatchedFile.readText(listPath, byteCountMax: AccessListText.byteCountMax),
            path: listPath)
        digest = list.digest
        peerToken = try peer?.tokenPath.map { (path) throws(FlightError) in
            try PresentedToken.read(path)
        }
        guard let peer, peer.mustBeKnown else { return }
        if let path = peer.tokenPath, let peerToken {
            try checkToken(peerToken, path, listPath)
        } else if let path = peer.certificatePath {
            try checkCertificate(path, listPath)
        }
    }

    private func checkToken(
        _ token: String, _ path: String, _ listPath: String
    ) throws(FlightError) {
        guard let known = list.token(TokenHash(of: token)), known.permissions.role == .peer else {
            throw Self.locksOut(
                "\(listPath) has no line with the role peer for the token in \(path)",
                "add the line that marble token NAME --role peer printed with the token")
        }
        guard known.expiry.map({ $0 > Date() }) ?? true else {
            throw Self.locksOut(
                "the token in \(path) has expired according to its line in \(listPath)",
                "create a new token with marble token NAME --role peer")
        }
    }

    private func checkCertificate(_ path: String, _ listPath: String) throws(FlightError) {
        let text = try WatchedFile.readText(path, byteCountMax: Self.certificateByteCountMax)
        // A file without a certificate is refused when TLS is set up.
        guard let names = CertificateNames(pem: text)?.keys else { return }
        guard names.contains(where: { list.certificates[$0]?.permissions.role == .peer }) else {
            throw Self.locksOut(
                "\(listPath) has no line with the role peer for the certificate in \(path) ("
                    + names.joined(separator: ", ") + ")",
                "add a line certificate NAME peer with one of these names")
        }
    }

    private static func locksOut(_ reason: String, _ remedy: String) -> FlightError {
        FlightError(
            .failedPrecondition,
            "\(reason): the cluster's nodes would refuse each other; \(remedy)")
    }
}
