import NIOConcurrencyHelpers

// The methods of Flight, at any server of the cluster. All throw `FlightError` as `FlightClient` does.

extension FlightClusterClient {
    /// Returns information about a flight, including its endpoints.
    ///
    /// Endpoints that have no location, or that specify connection reuse, are given the location of
    /// the responding server.
    public func getFlightInfo(
        _ descriptor: FlightDescriptor, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightInfo {
        try await reading(options) { client, address, options throws(FlightError) in
            try await client.getFlightInfo(descriptor, options: options).located(at: address)
        }
    }

    /// Polls the progress of a long-running query. Locations are filled in as by
    /// ``getFlightInfo(_:options:)``.
    ///
    /// A descriptor from an earlier response is sent only to the server that returned it.
    public func pollFlightInfo(
        _ descriptor: FlightDescriptor, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightPollInfo {
        let known = queryPlaces.withLockedValue { $0[descriptor] }
        return try await reading(at: known.map { [$0] }, options) {
            client, address, options throws(FlightError) in
            var answer = try await client.pollFlightInfo(descriptor, options: options)
            answer.info = answer.info?.located(at: address)
            if let next = answer.descriptor {
                self.queryPlaces.withLockedValue { $0.add(next, at: address) }
            }
            return answer
        }
    }

    /// Returns a flight's schema.
    public func getSchema(
        _ descriptor: FlightDescriptor, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightSchemaResult {
        try await reading(options) { client, _, options throws(FlightError) in
            try await client.getSchema(descriptor, options: options)
        }
    }

    /// Lists the flights that match the criteria. Locations are filled in as by
    /// ``getFlightInfo(_:options:)``.
    public func listFlights(
        _ criteria: FlightCriteria = FlightCriteria(),
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightReader<FlightInfo> {
        try await reading(options) { client, address, options throws(FlightError) in
            try await client.listFlights(criteria, options: options)
                .changed { $0.located(at: address) }
        }
    }

    /// Lists the actions that a server supports.
    public func listActions(
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [FlightActionType] {
        try await reading(options) { client, _, options throws(FlightError) in
            try await client.listActions(options: options)
        }
    }

    /// Performs an action on one server. The call fails over to another server only if no server
    /// can have started processing it.
    public func doAction(
        _ action: FlightAction, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [FlightResult] {
        try await failingOver(options, isRepeatable: { _ in false }) {
            client, _, options throws(FlightError) in
            try await client.doAction(action, options: options)
        }
    }

    /// Reads one endpoint of a flight from one of its locations, or from any server if it has none.
    ///
    /// If a location fails before the first message, the call fails over to the next location.
    public func doGet(
        _ endpoint: FlightEndpoint, options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> FlightReader<FlightData> {
        try await failingOver(
            to: try addresses(of: endpoint), options, isRepeatable: \.isRetryableAtAnotherLocation
        ) { client, _, options throws(FlightError) in
            try await client.doGet(endpoint.ticket, options: options)
        }
    }

    /// Sends data to one server; the first message must have a descriptor.
    public func doPut(
        options: FlightCallOptions = FlightCallOptions()
    ) throws(FlightError) -> FlightClientStream<FlightData, FlightPutResult> {
        try start { $0.doPut(options: options) }
    }

    /// Exchanges data with one server; the first message must have a descriptor.
    public func doExchange(
        options: FlightCallOptions = FlightCallOptions()
    ) throws(FlightError) -> FlightClientStream<FlightData, FlightData> {
        try start { $0.doExchange(options: options) }
    }

    /// - Parameter addresses: The servers that can answer; `nil` for any.
    private func reading<Answer>(
        at addresses: [FlightAddress]? = nil, _ options: FlightCallOptions,
        _ body: (FlightClient, FlightAddress, FlightCallOptions) async throws(FlightError) -> Answer
    ) async throws(FlightError) -> Answer {
        let codes = (options.retry ?? configuration.client.retry).codes
        return try await failingOver(
            to: addresses, options, isRepeatable: { codes.contains($0.code) }, body)
    }

    /// - Returns: `nil` for any server.
    private func addresses(
        of endpoint: FlightEndpoint
    ) throws(FlightError) -> [FlightAddress]? {
        let elsewhere = endpoint.locations.filter { !$0.meansSameConnection }
        guard let first = elsewhere.first else { return nil }
        let addresses = elsewhere.compactMap { address(of: $0) }
        guard !addresses.isEmpty else { throw .noServer(at: first) }
        return addresses
    }
}

extension FlightInfo {
    /// The same, with the server's address where a location is missing or means the same connection.
    func located(at address: FlightAddress) -> FlightInfo {
        var info = self
        for number in info.endpoints.indices {
            if info.endpoints[number].locations.isEmpty {
                info.endpoints[number].locations = [address.location]
            }
            info.endpoints[number].locations = info.endpoints[number].locations.map {
                $0.meansSameConnection ? address.location : $0
            }
        }
        return info
    }
}

extension FlightError {
    /// All locations have the same data, so that another one may succeed whatever the error of the first is,
    /// except for cancellation and the timeout, which come from this client.
    fileprivate var isRetryableAtAnotherLocation: Bool {
        code != .cancelled && code != .deadlineExceeded
    }
}
