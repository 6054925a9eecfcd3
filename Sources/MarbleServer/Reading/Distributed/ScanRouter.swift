internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// Decides where a request's rows are read: on this node, on one other node, or on several through a cut.
struct ScanRouter {
    enum Scan {
        case local(TableScan)
        case sharded(ShardedScan)
    }

    private let reads: ClusterReads
    private let request: ScanRequest
    /// The nodes that have failed this read.
    private var avoided: Set<RaftNodeID> = []

    private static let attemptCountMax = 3
    /// The messages of a forwarded answer are sent together, up to this size.
    private static let gatheredByteCountMax = 64 << 10

    init(_ request: ScanRequest, _ reads: ClusterReads) {
        self.request = request
        self.reads = reads
    }

    /// Lets another node answer, if it holds all needed shards and this node doesn't. That node provides the consistency, and
    /// checks its shards again, so this node's state may be out of date.
    ///
    /// - Returns: false if nothing was written.
    mutating func forward(to writer: FlightWriter<FlightData>) async throws -> Bool {
        guard let demand = try? reads.database.demand(of: request), !demand.missing.isEmpty else {
            return false
        }
        guard !needsFailover else { return false }
        let (nodes, unavailable) = reads.peers.directory.assign(demand.needed, excluding: [])
        guard unavailable.isEmpty, nodes.count == 1, let node = nodes.keys.first else {
            return false
        }
        // A read through a cut costs several calls, which would add to the load of nodes that are merely busy.
        let timeout =
            max(reads.router.configuration.electionTimeout, reads.peers.hedgeDelay)
            + reads.peers.networkDelay
        // Whatever went wrong, the read through a cut finds another holder or reports the cause.
        guard
            let reader = try? await reads.peers.read(
                .forwarded(request), at: node, within: timeout)
        else {
            avoided.insert(node)
            return false
        }
        try await pipe(reader, from: node, sending: demand.needed, to: writer)
        return true
    }

    /// Whether the request reads whole shards, and could continue on a standby, which only a cut provides.
    private var needsFailover: Bool {
        guard request.condition == nil, request.limit == nil,
            let table = try? reads.database.outline(of: request.table)
        else { return false }
        return Standbys.canResume(request, isKeyed: !table.primaryKey.isEmpty)
    }

    /// Lets another node answer a request for a pinned snapshot that this node lacks. Shards move to nodes that joined after a
    /// snapshot was pinned, and the endpoints of a flight are located there.
    ///
    /// - Returns: false if no other node answers, and nothing was written.
    func delegate(to writer: FlightWriter<FlightData>) async throws -> Bool {
        let (peers, anyShard) = (reads.peers, ShardSet(shard: 0))
        let (answers, _) = await peers.search(for: anyShard, avoiding: avoided) { [request] node in
            let reader = try await peers.read(.delegated(request), at: node, within: peers.timeout)
            return (reader, reader == nil ? [] : anyShard)
        }
        guard case (let node, let reader?)? = answers.first else { return false }
        try await pipe(reader, from: node, sending: nil, to: writer)
        return true
    }

    private func pipe(
        _ reader: FlightReader<FlightData>, from node: RaftNodeID, sending shards: ShardSet?,
        to writer: FlightWriter<FlightData>
    ) async throws {
        var messages = reader.makeAsyncIterator()
        var byteCount = 0
        try await withHolderStatus {
            while true {
                let message: FlightData?
                do throws(FlightError) { message = try await messages.next() } catch {
                    throw RemoteRows.failure(error, of: shards, at: node)
                }
                guard let message else { return }
                byteCount += message.byteCount
                try await writer.write(message, isFollowed: byteCount <= Self.gatheredByteCountMax)
            }
        }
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
            if request.tableID != nil { _ = try reads.database.demand(of: request) }
            guard let demand = try reads.database.demand(of: request, in: cut.state) else {
                // An ordinary table has replaced the partitioned one.
                return .local(try reads.database.scan(request, of: cut.state))
            }
            do {
                return .sharded(
                    try await ShardedScan(
                        request, of: demand.needed, in: cut, state: cut.state, reads))
            } catch let failure as RemoteRows.Failure {
                guard attemptCount < Self.attemptCountMax else { throw failure.status }
                avoided.insert(failure.node)
            }
        }
    }

    private func cut() async throws -> ShardCut {
        var builder = reads.builder(of: request)
        builder.avoided = avoided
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
