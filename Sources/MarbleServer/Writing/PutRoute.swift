internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight

/// Where a client's batches go.
enum PutRoute: Sendable {
    /// This node leads, or the table is partitioned, which needs no forwarding.
    case here(TableWriter, RaftServer)
    /// To the leader: a client for it, and its endpoint.
    case leader(FlightClient, String)
}

/// How a node marks calls that it passes on, so that they aren't passed on again.
enum Forwarding {
    /// The header's value is the ID of the node that passed the call on.
    static let header = "marble-forwarded"
    /// The trailer of a node that doesn't lead. The call had no effect, apart from the batches of a stream that were answered.
    static let refusedTrailer = "marble-refused"
    /// Accompanies `refusedTrailer` if the node had accepted the stream: the write ID of its table.
    static let tableTrailer = "marble-table-id"
    /// The header of a stream that continues another leader's (`PutResumption`).
    static let resumptionHeader = "marble-resume"
    /// The header with a number that selects the shard for a table without a key, which must not change when a stream is resumed.
    static let seedHeader = "marble-seed"
    /// The header with the time zone of the SQL session whose rows a stream has, for the table's defaults and checks.
    static let timeZoneHeader = "marble-time-zone"
}

/// Where a `do_put` stream continues after a change of leader (`docs/formats/forwarding.md`).
struct PutResumption: Sendable {
    /// The client's number of the stream's first batch.
    var firstBatch: UInt64
    /// The write ID that the table had. If it has another one now, the stream fails, as it would have on the former leader.
    var tableID: UInt64
}

extension PutResumption {
    /// Nil if the text is malformed.
    init?(header: String) {
        let numbers = header.split(separator: " ").map { UInt64($0) }
        guard numbers.count == 2, let firstBatch = numbers[0], firstBatch <= Int64.max,
            let tableID = numbers[1]
        else { return nil }
        self.init(firstBatch: firstBatch, tableID: tableID)
    }

    var header: String { "\(firstBatch) \(tableID)" }
}
