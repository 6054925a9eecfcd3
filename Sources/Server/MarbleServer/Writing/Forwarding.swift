internal import MarbleEngine
internal import MarbleFlight

/// How a node marks calls that it passes on, so that they aren't passed on again.
enum Forwarding {
    /// The header's value is the ID of the node that passed the call on.
    static let header = "marble-forwarded"
    /// The trailer of a node that doesn't lead. The call had no effect, apart from the batches of a stream that were answered.
    static let refusedTrailer = "marble-refused"
    /// Accompanies `refusedTrailer` if the node had accepted the stream: the write ID of its table.
    static let tableTrailer = "marble-table-id"
    /// The header of a stream that continues another leader's: the number of its first batch, and its table's write ID.
    static let resumptionHeader = "marble-resume"
    /// The header with a number that selects the shard for a table without a key, which must not change when a stream is resumed.
    static let seedHeader = "marble-seed"
    /// The header with the time zone of the SQL session whose rows a stream has, for the table's defaults and checks.
    static let timeZoneHeader = "marble-time-zone"
    /// The header with the client whose share of the memory account a stream uses.
    static let ownerHeader: String = "marble-owner"
}

extension StreamRequest {
    /// Reads what `addHeaders` writes.
    mutating func readHeaders(_ metadata: FlightMetadata) throws(FlightError) {
        timeZone = metadata.first(Forwarding.timeZoneHeader)
        isForwarded = metadata.first(Forwarding.header) != nil
        guard isForwarded else { return }
        seed = metadata.first(Forwarding.seedHeader).flatMap { UInt64($0) }
        guard let header = metadata.first(Forwarding.resumptionHeader) else { return }
        let numbers: [UInt64?] = header.split(separator: " ").map { UInt64($0) }
        guard numbers.count == 2, let batch = numbers[0], batch <= Int64.max, let id = numbers[1]
        else {
            throw FlightError(
                .invalidArgument, "the header \(Forwarding.resumptionHeader) is malformed")
        }
        (firstBatch, tableID) = (batch, id)
    }

    func addHeaders(to metadata: inout FlightMetadata) {
        if let seed { metadata.add(Forwarding.seedHeader, String(seed)) }
        if let tableID { metadata.add(Forwarding.resumptionHeader, "\(firstBatch) \(tableID)") }
        if let timeZone { metadata.add(Forwarding.timeZoneHeader, timeZone) }
    }
}
