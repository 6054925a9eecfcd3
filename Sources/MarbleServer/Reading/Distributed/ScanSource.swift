internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// The batches of some shards, from this node or another.
enum ScanSource: Sendable {
    case local(TableScan, isExplained: Bool)
    case remote(RemoteRows)
    /// The node has failed to start the scan.
    case failed(RemoteRows.Failure)

    mutating func next() async throws -> ArrowRecordBatch? {
        switch self {
        case .local(let scan, let isExplained): return isExplained ? nil : try scan.next()
        case .remote(var rows):
            defer { self = .remote(rows) }
            return try await rows.next()
        case .failed(let failure): throw failure
        }
    }

    /// What the source has examined so far.
    var summary: ScanSummary {
        switch self {
        case .local(let scan, let isExplained): ScanSummary(scan, isExplained: isExplained)
        case .remote(let rows): rows.summary
        case .failed: ScanSummary()
        }
    }
}

/// The batches that another node sends. HTTP/2 flow control bounds how many are buffered.
struct RemoteRows: Sendable {
    /// A node's failure to serve shards that it had, after which another holder may succeed.
    struct Failure: Error {
        let node: RaftNodeID
        let status: FlightError
    }

    private let reader: FlightReader<FlightData>
    private let schema: ArrowSchema
    private let node: RaftNodeID
    private let shards: ShardSet
    /// The node's own summary once it has arrived. Until then, only the received rows count as examined.
    private(set) var summary = ScanSummary()

    /// Waiting for the first message includes waiting for a free stream of the connection.
    private static let startTimeout = Duration.seconds(30)

    /// Starts a read of a cut. Throws `Failure` if the node fails.
    init(
        _ ticket: PeerTicket, of shards: ShardSet, at node: RaftNodeID, schema: ArrowSchema,
        _ peers: ShardPeers
    ) async throws {
        (self.node, self.shards, self.schema) = (node, shards, schema)
        do {
            guard let reader = try await peers.read(ticket, at: node, within: Self.startTimeout)
            else { throw FlightError(.unavailable, "no answer within \(Self.startTimeout)") }
            self.reader = reader
            // The schema is known: all nodes of a cut have the same table.
            var messages = reader.makeAsyncIterator()
            _ = try await messages.next()
        } catch let error as FlightError {
            throw Self.failure(error, of: shards, at: node)
        }
    }

    /// The next batch, which has at least one row. Throws `Failure` if the node fails.
    mutating func next() async throws -> ArrowRecordBatch? {
        var messages = reader.makeAsyncIterator()
        while true {
            let message: FlightData?
            do throws(FlightError) { message = try await messages.next() } catch {
                throw Self.failure(error, of: shards, at: node)
            }
            guard let message else { return nil }
            if message.appMetadata.readableBytes > 0 {
                summary = try ScanSummary(json: message.appMetadata)
            }
            let batch = try message.batch(of: schema)
            summary.rowsScanned += batch.rowCount
            if batch.rowCount > 0 { return batch }
        }
    }

    static func failure(_ error: FlightError, of shards: ShardSet?, at node: RaftNodeID)
        -> any Error
    {
        guard !Task.isCancelled else { return CancellationError() }
        let message =
            "node \(node) failed to send \(shards?.description ?? "rows") (\(error.reasonForNode))"
        let status =
            error.isAnswer && error.code == .dataLoss
            ? FlightError(error.code, message, reason: error.reason, cause: error)
            : FlightError(
                .unavailable, "\(message); try again, and another replica serves the read",
                reason: .shardUnavailable, cause: error)
        return Failure(node: node, status: status)
    }
}

/// Runs `body`, and throws another node's failure as clients receive it.
func withHolderStatus<Result>(_ body: () async throws -> Result) async throws -> Result {
    do { return try await body() } catch let failure as RemoteRows.Failure { throw failure.status }
}
