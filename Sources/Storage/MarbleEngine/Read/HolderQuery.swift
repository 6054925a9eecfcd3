package import MarbleDB
internal import MarbleRaft
internal import MarbleStore
package import NIOCore

/// Runs the SQL with which a holder reduces its rows for a gateway. The engine doesn't interpret the statements.
package protocol ShardQueryPort: Sendable {
    /// Sends the result as an Arrow stream.
    ///
    /// - Parameters:
    ///   - request: its condition applies before the statement.
    ///   - state: has only the request's table and shards.
    func run(
        _ statement: ByteBuffer, on request: ScanRequest, in state: DatabaseState,
        _ send: (StreamMessage) async throws -> Void) async throws
}

/// Both sides of a statement that a holder runs on some shards of a cut. A holder can always decline, because the gateway can scan
/// those shards instead.
struct HolderQuery: Sendable {
    let request: ScanRequest
    let statement: ByteBuffer
    let reads: ReadView

    /// Sending fewer rows costs less than starting a statement.
    private static let rowCountMin: Int = 2048
    /// The gateway holds a result in memory until it is complete. A larger one has reduced too little.
    private static let byteCountMax: Int = 16 << 20
    private static let startTimeout: Duration = .seconds(30)

    /// An empty stream declines. Otherwise the first message is the scan's summary, which tells the gateway that the statement runs.
    func answer(in cut: DatabaseState, to sink: any MessageSink) async throws {
        let state: DatabaseState = try reads.database.reader.state(selectedBy: request, in: cut)
        let scan: TableScan = try reads.database.reader.scan(request, of: cut)
        guard let port = reads.node.shardQueries, scan.extent.rowCount >= Self.rowCountMin else {
            return
        }
        let summary: ByteBuffer = ScanSummary(scan, isExplained: true)
            .json(index: cut.index, rowCount: 0)
        try await sink.write(StreamMessage(appMetadata: summary))
        try await port.run(statement, on: request, in: state) { try await sink.write($0) }
    }

    /// Throws only if the task is cancelled.
    func result(of shards: ShardSelection, at node: RaftNodeID, cut: UInt64) async throws
        -> HolderResult
    {
        var result: HolderResult = HolderResult(shards: shards)
        var request: ScanRequest = request
        request.shards = shards
        do {
            let source: any MessageSource = try await reads.peers.read(
                .query(request, statement: statement, cut: cut), at: node, within: Self.startTimeout
            )
            guard let first = try await source.next() else { return result }
            result.examinedRowCount = try ScanSummary(json: first.appMetadata).rowsScanned
            var (messages, byteCount): ([StreamMessage], Int) = ([], 0)
            while let message = try await source.next() {
                byteCount += message.byteCount
                guard byteCount <= Self.byteCountMax else { return result }
                messages.append(message)
            }
            result.messages = messages.map { ($0.header, $0.body) }
        } catch {
            try Task.checkCancellation()
        }
        return result
    }
}
