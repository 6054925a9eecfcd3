import NIOCore

// The actions that Flight itself defines. A server that hasn't one answers `unimplemented`.

extension FlightClient {
    /// Asks the server to cancel a flight, such as a query that this client has polled. Pass the information
    /// as the server returned it.
    public func cancelFlightInfo(
        _ info: FlightInfo, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightCancelStatus {
        try await result(of: .cancelFlightInfo(info), options) { body throws(FlightError) in
            try body.status("CancelFlightInfoResult", or: .unspecified)
        }
    }

    /// Requests an extension of an endpoint's expiration time.
    /// - Returns: The renewed endpoint, which replaces the original.
    public func renewFlightEndpoint(
        _ endpoint: FlightEndpoint, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightEndpoint {
        try await result(of: .renewFlightEndpoint(endpoint), options) { body throws(FlightError) in
            try FlightEndpoint(decoding: body)
        }
    }

    /// Sets options on this client's session, starting a session if necessary.
    ///
    /// Servers identify a session by a cookie, so configure the client with ``FlightCookies``.
    /// - Returns: The error for each option that wasn't set, keyed by option name.
    public func setSessionOptions(
        _ values: [String: FlightSessionValue], options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [String: FlightSessionError] {
        try await result(of: .setSessionOptions(values), options) { body throws(FlightError) in
            try body.map("SetSessionOptionsResult") { error throws(FlightError) in
                try error.status("SetSessionOptionsResult", or: .unspecified)
            }
        }
    }

    /// The options of this client's session.
    public func sessionOptions(
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [String: FlightSessionValue] {
        try await result(of: .getSessionOptions, options) { body throws(FlightError) in
            try body.map("GetSessionOptionsResult") { value throws(FlightError) in
                try FlightSessionValue(decoding: value)
            }
        }
    }

    /// Ends this client's session.
    public func closeSession(
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightSessionCloseStatus {
        try await result(of: .closeSession, options) { body throws(FlightError) in
            try body.status("CloseSessionResult", or: .unspecified)
        }
    }

    /// Reads the body of the one result that each of these actions has.
    private func result<Answer>(
        of action: FlightStandardAction, _ options: FlightCallOptions,
        _ decode: (ByteBuffer) throws(FlightError) -> Answer
    ) async throws(FlightError) -> Answer {
        let results = try await doAction(action.action, options: options)
        guard let result = results.first, results.count == 1 else {
            throw FlightError(
                .unimplemented, "\(action.type) got \(results.count) results instead of one")
        }
        return try FlightError.readingAnswer { () throws(FlightError) in try decode(result.body) }
    }
}
