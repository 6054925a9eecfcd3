internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleStore

/// Carries out a `ShardedScanPlan` on a cut: reads its sources, and combines their batches.
///
/// Errors of other nodes are thrown as `RemoteRows.Failure`.
struct ShardedScan {
    let plan: ShardedScanPlan
    let cut: ShardCut
    private let database: Database
    private let peers: ShardPeers
    /// The sources that have been started, in the plan's order.
    private var sources: [ScanSource] = []
    /// The positions of the started sources that haven't ended, in the order in which they are read.
    private var unfinished: [Int] = []
    private var merge: KeyMerge?
    private var skipCount: Int
    private var leftCount: Int

    /// How many sources of a sequence are open at a time.
    private static let sequenceWidth = 8
    /// After the limit is reached, sources with at most this many rows are read to the end, which has their summary.
    private static let drainedRowCountMax = 65536

    /// Starts the first sources.
    ///
    /// - Parameters:
    ///   - state: this node's part of the cut, with the table under the request's name.
    ///   - shards: those to read. Throws the directory's error if one is unavailable.
    init(
        _ request: ScanRequest, of shards: ShardSet, in cut: ShardCut, state: DatabaseState,
        _ reads: ClusterReads
    ) async throws {
        (database, peers) = (reads.database, reads.peers)
        self.cut = cut
        let places = try cut.places(of: shards, in: request.table, peers.directory)
        plan = try database.plan(request, of: state, places: places)
        merge = plan.combination == .keyOrder ? plan.keyMerge() : nil
        (skipCount, leftCount) = (plan.offset, plan.limit ?? .max)
        try await startSources(all: request.isExplained)
    }

    /// The next batch, which has at least one row.
    mutating func next() async throws -> ArrowRecordBatch? {
        while let step = try merge?.next() {
            switch step {
            case .rows(let rows): return rows
            case .fetch(let source):
                let batch = try await fetch(source)
                try merge?.add(batch, to: source)
            case .end: return nil
            }
        }
        while leftCount > 0 {
            if unfinished.isEmpty { try await startSources() }
            guard let source = unfinished.first else { break }
            // Taking turns keeps all nodes busy.
            if plan.combination == .anyOrder { unfinished.append(unfinished.removeFirst()) }
            guard let batch = try await fetch(source) else { continue }
            let skipped = min(skipCount, batch.rowCount)
            let count = min(batch.rowCount - skipped, leftCount)
            (skipCount, leftCount) = (skipCount - skipped, leftCount - count)
            if count > 0 { return batch.slice(offset: skipped, length: count) }
        }
        return nil
    }

    /// Call after the last batch. Returns what all nodes have examined, and how many of those rows this node has.
    mutating func finish() async -> (summary: ScanSummary, localRowsScanned: Int) {
        for source in unfinished where plan.sources[source].node != nil {
            let request = plan.sources[source].request
            guard request.isExplained || request.limit ?? .max <= Self.drainedRowCountMax else {
                continue
            }
            // The result is complete, so a failure only leaves the summary short.
            while (try? await fetch(source)) != nil {}
        }
        var total = (summary: ScanSummary(), localRowsScanned: 0)
        for source in sources {
            total.summary.add(source.summary)
            if case .local(let scan, _) = source { total.localRowsScanned += scan.rowsScanned }
        }
        return total
    }

    private mutating func fetch(_ source: Int) async throws -> ArrowRecordBatch? {
        let batch = try await sources[source].next()
        if batch == nil { unfinished.removeAll { $0 == source } }
        return batch
    }

    private mutating func startSources(all: Bool = false) async throws {
        let width = all || plan.combination != .sequence ? Int.max : Self.sequenceWidth
        let positions = plan.sources.indices.dropFirst(sources.count).prefix(width)
        let (database, peers, plan, cut) = (database, peers, plan, cut)
        let state = cut.state.byOwnNames
        let started = try await withThrowingTaskGroup(of: (Int, ScanSource).self) { group in
            for position in positions {
                group.addTask {
                    let request = plan.sources[position].request
                    guard let node = plan.sources[position].node else {
                        let scan = try database.scan(request, of: state)
                        return (position, .local(scan, isExplained: request.isExplained))
                    }
                    let rows = try await RemoteRows(
                        .scan(request, cut: cut.lease.id), of: request.shards?.shards ?? [],
                        at: node, schema: plan.sourceSchema, peers)
                    return (position, .remote(rows))
                }
            }
            return try await group.reduce(into: []) { $0.append($1) }
        }
        sources += started.sorted { $0.0 < $1.0 }.map(\.1)
        unfinished += positions
    }
}
