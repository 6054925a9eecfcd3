internal import MarbleArrow
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication

/// Decides where a request's rows are read: on this node, on one other node, or on several through a cut.
struct ScanRouter {
    enum Scan {
        case local(TableScan)
        case sharded(ShardedScan)

        /// The columns of the rows, and the entry that they are as of.
        var head: (schema: ArrowSchema, index: RaftIndex) {
            switch self {
            case .local(let scan): (scan.schema, scan.index)
            case .sharded(let scan): (scan.plan.schema, scan.cut.index)
            }
        }

        func next() async throws -> ArrowRecordBatch? {
            switch self {
            case .local(let scan): return try scan.next()
            case .sharded(let scan):
                do { return try await scan.next() } catch let failure as RemoteRows.Failure {
                    throw failure.engineError
                }
            }
        }
    }

    private let reads: ReadView
    private let request: ScanRequest
    /// The nodes that have failed this read.
    private var avoided: Set<RaftNodeID> = []

    private static let attemptCountMax = 3
    /// The messages of a forwarded answer are sent together, up to this size.
    private static let gatheredByteCountMax = 64 << 10

    init(_ request: ScanRequest, _ reads: ReadView) {
        self.request = request
        self.reads = reads
    }

    /// Lets another node answer, if it holds all needed shards and this node doesn't. That node provides the consistency, and
    /// checks its shards again, so this node's state may be out of date.
    ///
    /// - Returns: false if nothing was written.
    mutating func forward(to sink: any MessageSink) async throws -> Bool {
        guard let demand = try? reads.database.reader.demand(of: request), !demand.missing.isEmpty
        else {
            return false
        }
        guard !needsFailover else { return false }
        let (nodes, unavailable) = reads.peers.directory.assign(demand.needed, excluding: [])
        guard unavailable.isEmpty, nodes.count == 1, let node = nodes.keys.first else {
            return false
        }
        // A read through a cut costs several calls, which would add to the load of nodes that are merely busy.
        let timeout =
            max(reads.node.electionTimeout, reads.peers.hedgeDelay)
            + reads.peers.networkDelay
        // Whatever went wrong, the read through a cut finds another holder or reports the cause.
        guard
            let reader = try? await reads.peers.read(
                .forwarded(request), at: node, within: timeout)
        else {
            avoided.insert(node)
            return false
        }
        try await pipe(reader, from: node, sending: demand.needed, to: sink)
        return true
    }

    /// Whether the request reads whole shards, and could continue on a standby, which only a cut provides.
    private var needsFailover: Bool {
        guard request.condition == nil, request.limit == nil,
            let table = try? reads.database.catalog.outline(of: request.table)
        else { return false }
        return Standbys.canResume(request, isKeyed: !table.primaryKey.isEmpty)
    }

    /// Lets another node answer a request for a pinned snapshot that this node lacks. Shards move to nodes that joined after a
    /// snapshot was pinned, and the endpoints of a flight are located there.
    ///
    /// - Returns: false if no other node answers, and nothing was written.
    func delegate(to sink: any MessageSink) async throws -> Bool {
        let (peers, anyShard) = (reads.peers, ShardSet(shard: 0))
        let (answers, _) = await peers.search(for: anyShard, avoiding: avoided) { [request] node in
            (try await peers.read(.delegated(request), at: node, within: peers.timeout), anyShard)
        }
        guard let (node, reader) = answers.first else { return false }
        try await pipe(reader, from: node, sending: nil, to: sink)
        return true
    }

    private func pipe(
        _ reader: any MessageSource, from node: RaftNodeID, sending shards: ShardSet?,
        to sink: any MessageSink
    ) async throws {
        var byteCount = 0
        do {
            while let message = try await RemoteRows.blaming(node, for: shards, reader.next) {
                byteCount += message.byteCount
                try sink.allowance?.hold(besides: ScanMemory.byteCount(ofRemoteAfter: byteCount))
                try await sink.write(message, isFollowed: byteCount <= Self.gatheredByteCountMax)
            }
        } catch let failure as RemoteRows.Failure { throw failure.engineError }
    }

    /// Starts a scan, through a cut if this node lacks a needed shard. This node must have waited for the request's consistency.
    ///
    /// A holder that fails before the scan has started is replaced by starting again with another cut.
    mutating func start() async throws -> Scan {
        do throws(DatabaseError) { return .local(try reads.database.scan(request)) } catch {
            guard error.reason == .shardUnavailable else { throw error }
        }
        var attemptCount = 0
        while true {
            attemptCount += 1
            let cut = try await cut()
            // A table that matches `table_id` before and after the cut's index matches it at that index.
            if request.tableID != nil { _ = try reads.database.reader.demand(of: request) }
            guard let demand = try reads.database.reader.demand(of: request, in: cut.state) else {
                // An ordinary table has replaced the partitioned one.
                return .local(try reads.database.reader.scan(request, of: cut.state))
            }
            do {
                return .sharded(
                    try await ShardedScan(
                        request, of: demand.needed, in: cut, state: cut.state, reads))
            } catch let failure as RemoteRows.Failure {
                guard attemptCount < Self.attemptCountMax else { throw failure.engineError }
                avoided.insert(failure.node)
            }
        }
    }

    private func cut() async throws -> ShardCut {
        var builder = CutBuilder(
            reads: reads, names: [request.table], request: request, avoided: avoided)
        if let index = request.pinnedIndex { return try await builder.pinned(at: index) }
        if request.consistency == .stale {
            // This node's state satisfies `max_staleness_ms`, and so does any later state.
            let index =
                request.stalenessMax == nil ? request.index ?? 0 : reads.database.lastApplied
            if let cut = try await builder.stale(from: index) { return cut }
            try await reads.barrier.linearize()
        }
        return try await builder.consistent()
    }
}
