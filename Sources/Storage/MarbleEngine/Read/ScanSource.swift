internal import MarbleArrow
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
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

/// The batches that another node sends.
struct RemoteRows: Sendable {
    /// A node's failure to serve shards that it had, after which another holder may succeed.
    struct Failure: EngineErrorConvertible {
        let node: RaftNodeID
        let engineError: EngineError
    }

    private let reader: any MessageSource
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
        reader = try await Self.blaming(node, for: shards) {
            let reader = try await peers.read(ticket, at: node, within: Self.startTimeout)
            // The schema is known: all nodes of a cut have the same table.
            _ = try await reader.next()
            return reader
        }
    }

    /// The next batch, which has at least one row. Throws `Failure` if the node fails.
    mutating func next() async throws -> ArrowRecordBatch? {
        while let message = try await Self.blaming(node, for: shards, reader.next) {
            if message.appMetadata.readableBytes > 0 {
                summary = try ScanSummary(json: message.appMetadata)
            }
            let batch = try message.batch(of: schema)
            summary.rowsScanned += batch.rowCount
            if batch.rowCount > 0 { return batch }
        }
        return nil
    }

    /// Runs a call to a holder, and throws its error as a `Failure`.
    static func blaming<Value>(
        _ node: RaftNodeID, for shards: ShardSet?, _ call: () async throws -> Value
    ) async throws -> Value {
        do { return try await call() } catch let error as EngineError {
            try Task.checkCancellation()
            let message =
                "node \(node) failed to send \(shards?.description ?? "rows") (\(error.message))"
            let status =
                error.delivery == .answered && error.code == .dataLoss
                ? EngineError(error.code, message, reason: error.reason, cause: error)
                : EngineError(
                    .unavailable, "\(message); try again, and another replica serves the read",
                    reason: .shardUnavailable, cause: error)
            throw Failure(node: node, engineError: status)
        }
    }
}
