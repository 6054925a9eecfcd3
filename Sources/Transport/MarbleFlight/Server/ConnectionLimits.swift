/// How many connections a server takes, given what is configured and how many files the process may
/// have open: a connection is one of them.
struct ConnectionLimits: Sendable, Equatable {
    /// Of all clients.
    var ordinaryMax: Int
    /// Beyond the ordinary ones, for the calls that ``FlightServerConfiguration/connectionsReserved``
    /// describes.
    var reservedMax: Int

    /// - Parameters:
    ///   - fileLimit: the files that the process may have open.
    ///   - openFileCount: those that it has open before the first connection.
    init(_ configuration: FlightServerConfiguration, fileLimit: Int, openFileCount: Int) {
        let free = max(0, fileLimit - openFileCount)
        // With few files, each purpose gets its share of them.
        let filesReserved = min(max(0, configuration.filesReserved), free / 3)
        reservedMax = min(max(0, configuration.connectionsReserved), free / 6)
        // One more file is needed to take a connection that is then refused.
        ordinaryMax = min(
            configuration.connectionsMax, max(1, free - filesReserved - reservedMax - 1))
    }
}
