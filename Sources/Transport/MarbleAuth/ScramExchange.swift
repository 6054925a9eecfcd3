package import MarbleFlight

/// The server's side of one login by SCRAM-SHA-256, without channel binding.
package struct ScramExchange: Sendable {
    private static let malformed: FlightError = FlightError(
        .unauthenticated, "the SCRAM message is malformed, or requires an unsupported feature")

    package let serverFirst: String
    private let clientFirstBare: String
    /// What the client's final message must begin with.
    private let finalPrefix: String
    private let verifier: ScramVerifier
    /// Nil for an unknown user.
    private let login: LoginProof?

    init(clientFirst: String, nonce: [UInt8], verifier: ScramVerifier, login: LoginProof?)
        throws(FlightError)
    {
        let fields = clientFirst.split(separator: ",", omittingEmptySubsequences: false)
        guard fields.count >= 4, fields[0] == "n" || fields[0] == "y", fields[1].isEmpty,
            fields[2].hasPrefix("n="), fields[3].hasPrefix("r="),
            fields[3].utf8.allSatisfy({ (0x21...0x7E).contains($0) })
        else { throw Self.malformed }
        let nonces = "\(fields[3])\(Base64.encode(nonce))"
        let salt = Base64.encode(verifier.salt, isPadded: true)
        serverFirst = "\(nonces),s=\(salt),i=\(ScramVerifier.iterationCount)"
        clientFirstBare = fields[2...].joined(separator: ",")
        finalPrefix = "c=\(Base64.encode(Array("\(fields[0]),,".utf8))),\(nonces),"
        self.verifier = verifier
        self.login = login
    }

    package func finish(_ clientFinal: String) throws(FlightError) -> (
        proof: LoginProof, serverFinal: String
    ) {
        guard clientFinal.utf8.starts(with: finalPrefix.utf8),
            let end = clientFinal.lastIndex(of: ","),
            clientFinal[end...].hasPrefix(",p="),
            let proof = Base64.decode(clientFinal[end...].dropFirst(3))
        else { throw Self.malformed }
        let transcript = "\(clientFirstBare),\(serverFirst),\(clientFinal[..<end])"
        guard let signature = verifier.countersign(transcript, proof: proof), let login else {
            throw FlightError(
                .unauthenticated,
                "the user name or password is incorrect. Tokens require TLS, and so do passwords that were set before MarbleDB 0.5 or with --no-scram"
            )
        }
        return (login, "v=" + Base64.encode(signature, isPadded: true))
    }
}
