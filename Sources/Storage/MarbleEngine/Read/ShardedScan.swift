internal import MarbleArrow
internal import MarbleDB
internal import MarbleReplication
internal import MarbleStore

/// Carries out a `ShardedScanPlan` on a cut: reads its sources, and combines their batches.
///
/// If a node fails, other holders in the cut continue its source where that is possible. Otherwise the scan throws
/// `RemoteRows.Failure`.
final class ShardedScan {
    let plan: ShardedScanPlan
    let cut: ShardCut
    private let reads: ReadView
    private let sourceOrder: SourceProgress.Order
    /// The sources that have been started, in the plan's order.
    private var sources: [ScanSource] = []
    /// The positions of the started sources that haven't ended, in the order in which they are read.
    private var unfinished: [Int] = []
    /// By the position of the source.
    private var progress: [SourceProgress]
    /// The scans that continue failed sources, by their positions.
    private var replacements: [Int: ShardedScan] = [:]
    private var merge: KeyMerge?
    private var skipCount: Int
    private var leftCount: Int
    /// The size of the largest batch of any source.
    private var batchByteCount: Int = 0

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
        _ reads: ReadView
    ) async throws {
        self.reads = reads
        self.cut = cut
        let places = try cut.places(of: shards, in: request.table, reads.peers.directory)
        if case .rows = request.part, places.contains(where: { $0 != nil && $0?.rowCount == nil }) {
            throw reads.peers.directory.unavailable(
                cut.size(of: shards, in: request.table).uncounted)
        }
        plan = try reads.database.reader.plan(request, of: state, places: places)
        let key = try state.outline(of: request.table).primaryKey
        sourceOrder =
            if plan.combination == .keyOrder {
                .key(columns: key.compactMap(plan.sourceSchema.index(of:)))
            } else {
                key.isEmpty ? .log : .stored
            }
        progress = plan.sources.map { _ in SourceProgress() }
        merge = plan.combination == .keyOrder ? plan.keyMerge() : nil
        (skipCount, leftCount) = (plan.offset, plan.limit ?? .max)
        try await startSources(all: request.isExplained)
        for case .failed(let failure) in sources { throw failure }
    }

    /// About how much memory its open sources hold.
    var heldByteCount: Int {
        unfinished.reduce(0) { sum, source in
            guard case .local(let scan, _) = sources[source] else {
                return sum + ScanMemory.byteCount(ofRemoteAfter: batchByteCount)
            }
            let own = scan.heldByteCount + scan.bitmapByteCount
            return sum + own + (merge == nil ? 0 : batchByteCount)
        }
    }

    /// The next batch, which has at least one row.
    func next() async throws -> ArrowRecordBatch? {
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
    func finish() async -> (summary: ScanSummary, localRowsScanned: Int) {
        for source in unfinished where plan.sources[source].node != nil {
            let request = plan.sources[source].request
            guard request.isExplained || request.limit ?? .max <= Self.drainedRowCountMax else {
                continue
            }
            // The result is complete, so a failure only leaves the summary short.
            while (try? await nextBatch(of: source)) != nil {}
        }
        var total = (summary: ScanSummary(), localRowsScanned: 0)
        for source in sources {
            total.summary.add(source.summary)
            if case .local(let scan, _) = source { total.localRowsScanned += scan.rowsScanned }
        }
        for (_, replacement) in replacements.sorted(by: { $0.key < $1.key }) {
            total.summary.add(await replacement.finish().summary)
        }
        return total
    }

    private func fetch(_ source: Int) async throws -> ArrowRecordBatch? {
        let batch: ArrowRecordBatch?
        do {
            batch = try await nextBatch(of: source)
        } catch let failure as RemoteRows.Failure where replacements[source] == nil {
            replacements[source] = try await replacement(of: source, after: failure)
            batch = try await nextBatch(of: source)
        }
        batchByteCount = max(batchByteCount, batch?.byteCount ?? 0)
        if let batch { progress[source].add(batch) } else { unfinished.removeAll { $0 == source } }
        return batch
    }

    private func nextBatch(of source: Int) async throws -> ArrowRecordBatch? {
        guard let replacement = replacements[source] else {
            return try await sources[source].next()
        }
        return try await replacement.next()
    }

    /// Starts a scan of a source's remaining rows on other holders. Throws the failure if there are none.
    private func replacement(
        of source: Int, after failure: RemoteRows.Failure
    ) async throws -> ShardedScan {
        guard
            let rest = progress[source].remainder(
                of: plan.sources[source].request, in: sourceOrder),
            let shards = rest.shards?.shards
        else { throw failure }
        var (cut, failure) = (cut, failure)
        while let others = cut.replacing(failure.node, for: shards, of: rest.table) {
            do {
                return try await ShardedScan(
                    rest, of: shards, in: others, state: cut.local, reads)
            } catch let next as RemoteRows.Failure {
                (cut, failure) = (others, next)
            }
        }
        throw failure
    }

    private func startSources(all: Bool = false) async throws {
        let width = all || plan.combination != .sequence ? Int.max : Self.sequenceWidth
        let positions = plan.sources.indices.dropFirst(sources.count).prefix(width)
        let (database, peers, plan, cut) = (reads.database, reads.peers, plan, cut)
        let state = cut.local
        let started = try await withThrowingTaskGroup(of: (Int, ScanSource).self) { group in
            for position in positions {
                group.addTask {
                    let request = plan.sources[position].request
                    guard let node = plan.sources[position].node else {
                        let scan = try database.reader.scan(request, of: state)
                        return (position, .local(scan, isExplained: request.isExplained))
                    }
                    do {
                        let rows = try await RemoteRows(
                            .scan(request, cut: cut.lease.id), of: request.shards?.shards ?? [],
                            at: node, schema: plan.sourceSchema, peers)
                        return (position, .remote(rows))
                    } catch let failure as RemoteRows.Failure {
                        return (position, .failed(failure))
                    }
                }
            }
            return try await group.reduce(into: []) { $0.append($1) }
        }
        sources += started.sorted { $0.0 < $1.0 }.map(\.1)
        unfinished += positions
    }
}
