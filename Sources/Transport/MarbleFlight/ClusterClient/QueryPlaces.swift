/// Remembers which server works on each long-running query: only that one can say how far it is.
struct QueryPlaces: Sendable {
    /// How many descriptors are remembered, at most; the oldest is forgotten first.
    static let countMax = 1024

    private struct Place {
        var address: FlightAddress
        var number: Int
    }

    /// By the descriptor that the server gave for the next poll.
    private var places: [FlightDescriptor: Place] = [:]
    private var givenCount = 0

    subscript(_ descriptor: FlightDescriptor) -> FlightAddress? { places[descriptor]?.address }

    /// Remembers which server gave a descriptor for the next poll.
    mutating func add(_ descriptor: FlightDescriptor, at address: FlightAddress) {
        givenCount += 1
        places[descriptor] = Place(address: address, number: givenCount)
        guard places.count > Self.countMax else { return }
        if let oldest = places.min(by: { $0.value.number < $1.value.number }) {
            places[oldest.key] = nil
        }
    }
}
