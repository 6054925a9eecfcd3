import NIOConcurrencyHelpers

extension FlightClient {
    /// Logs in with a user name and password, and authenticates the client's later calls with the
    /// token that the server returns.
    ///
    /// A call that has its own `authorization` header keeps it. When the token expires, calls throw
    /// `unauthenticated` until you log in again.
    /// - Returns: The `authorization` header value for later calls (`Bearer …`), which other
    ///   clients of the same server can use.
    /// - Throws: `unauthenticated` if the server rejects the credentials or returns no token.
    @discardableResult
    public func login(
        user: String, password: String, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> String {
        let name = FlightCredentials.authorizationHeader
        var options = options
        options.metadata.add(name, FlightCredentials.basic(user: user, password: password))
        let handshake = handshake(options: options)
        handshake.finishWriting()
        var responses = handshake.responses.makeAsyncIterator()
        while try await responses.next() != nil {}
        let headers = try await handshake.responses.headers()
        var authorization = headers.first(name)
        if authorization == nil {
            authorization = try await handshake.responses.trailers().first(name)
        }
        guard let authorization else {
            throw FlightError(
                .unauthenticated,
                "\(configuration.peerName) accepted the user name and password, but returned no token for later calls; send"
                    + " them with each call by setting the client's authorization")
        }
        loginAuthorization.withLockedValue { $0 = authorization }
        return authorization
    }
}
