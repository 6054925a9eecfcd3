internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Establishes cuts (`docs/internals/distributed-reads.md`). A shard without a reachable holder is missing from the cut, and is not an error.
struct CutBuilder: Sendable {
    let reads: ReadView
    /// As for `TableReader.state(of:)`.
    let names: [String]?
    /// The request whose shards are needed; nil for all shards of the tables.
    var request: ScanRequest?
    /// Nodes that have failed this read.
    var avoided: Set<RaftNodeID> = []
    /// Whether a consistent cut of many tables may omit their sizes, which `CutShards` then fetches on demand.
    var defersSizes: Bool = false
    /// Whether a consistent cut also has the sizes of files.
    var includesStoredSizes: Bool = false

    /// Nodes that should be part of a consistent cut, with its ordinary tables, even if others have their shards.
    var helpers: Set<RaftNodeID> = []

    private static let attemptCountMax = 4
    /// Describing so many tables costs less than a further round trip.
    private static let describedCountMax: Int = 16
    /// Another holder takes over the shards of a helper that answers later.
    private static let helperTimeout: Duration = .seconds(1)

    private var database: Database { reads.database }
    private var peers: ShardPeers {
        ShardPeers(context: reads.node, tableCount: names == nil ? database.catalog.tableCount : 0)
    }

    /// A cut at an index that is at least this node's applied index.
    ///
    /// Each node begins a watch at its own applied index. The highest of these indexes is committed and within every watch, so
    /// each node can reconstruct its state at that index.
    mutating func consistent() async throws -> ShardCut {
        let isLarge: Bool = peers.tableCount > Self.describedCountMax
        let described: [String]? = isLarge && defersSizes ? [] : nil
        for attempt in 1...Self.attemptCountMax {
            let current = try await reads.watch(names, includesOrdinaryTables: false).first
            let opened = try await open(
                .watch, at: current.index, in: current, described: isLarge ? [] : nil)
            let lease: CutLease = opened.lease
            lease.keep(only: opened.answers.keys)
            let watch = try await reads.watch(names)
            let index = opened.answers.values.reduce(watch.first.index) { max($0, $1.index) }
            let reference = CutReference(
                cut: lease.id, index: index, described: described,
                includesStoredSizes: includesStoredSizes ? true : nil)
            async let fixing = fix(reference, on: opened.answers.keys, attempt: attempt)
            try await reads.barrier.reach(committed: index, in: database)
            let state = try await watch.state(at: index)
            let fixed = await fixing
            try Task.checkCancellation()
            avoided.formUnion(opened.answers.keys.filter { fixed[$0] == nil })
            guard let state else { continue }
            precondition(state.index == index, "this node's part is at the cut's index")
            let cut: ShardCut = opened.cut(
                of: state, described: described, holders: fixed,
                includesStoredSizes: includesStoredSizes)
            // A shard that was not found is not sought again. Any other was lost to a failure, a move or a new table.
            let lost = try shards(missingFrom: state, cut)
            let excused = opened.uncovered.shards(inMapOf: lost.shardCount) ?? []
            if lost.shards.isSubset(of: excused) || attempt == Self.attemptCountMax { return cut }
        }
        throw EngineError(
            .unavailable,
            "node \(reads.node.id) is catching up with the log, and could not take a snapshot for this read; try again, or use another node"
        )
    }

    /// A cut in which each node contributes its own state, at `index` or later.
    ///
    /// - Returns: nil if shards are missing because the nodes disagree about a table's definition or shard count.
    func stale(from index: RaftIndex) async throws -> ShardCut? {
        let state = try await reads.watch(names).first
        let opened = try await open(.stale, at: index, in: state)
        guard opened.uncovered.shards.isEmpty || !opened.hasMismatch else { return nil }
        return opened.cut(of: state)
    }

    /// A cut of a pinned snapshot. Each node has the shards that it held when the snapshot was pinned.
    func pinned(at index: RaftIndex) async throws -> ShardCut {
        let state = try database.reader.state(of: names, pinnedAt: index)
        return try await open(.pin, at: index, in: state).cut(of: state)
    }

    /// The needed shards that this node lacks, or that no node of a cut has, in the finest map of the tables.
    private func shards(
        missingFrom state: DatabaseState, _ cut: ShardCut? = nil
    ) throws -> ShardSelection {
        let coverages: [ShardCoverage] = Array(state.coverages.keys)
        guard let count = coverages.map(\.shardCount).max() else {
            return ShardSelection([], of: 1)
        }
        var missing: ShardSet =
            cut?.unavailableShards(inMapOf: count)
            ?? coverages.reduce([]) {
                $0.union($1.missing.converted(from: $1.shardCount, to: count))
            }
        if let request, let demand = try database.reader.demand(of: request, in: state) {
            missing.formIntersection(demand.needed)
        }
        return ShardSelection(missing, of: count)
    }

    private struct Opened {
        var lease: CutLease
        var answers: [RaftNodeID: CutContents]
        /// The nodes among `answers` that serve shards only if another node fails.
        var standbys: Set<RaftNodeID>
        var uncovered: ShardSelection
        var refusal: EngineError?
        /// Whether a node had another definition or shard count of a table.
        var hasMismatch: Bool

        func cut(
            of state: DatabaseState, described: [String]? = nil,
            holders: [RaftNodeID: CutContents]? = nil, includesStoredSizes: Bool = false
        ) -> ShardCut {
            ShardCut(
                state, described: described, holders: holders ?? answers, standbys: standbys,
                lease: lease, refusal: refusal, includesStoredSizes: includesStoredSizes)
        }
    }

    private func open(
        _ kind: CutOpening.Kind, at index: RaftIndex, in state: DatabaseState,
        described: [String]? = nil
    )
        async throws -> Opened
    {
        let (sought, lease) = (try shards(missingFrom: state), CutLease(peers))
        let opening = CutOpening(
            cut: lease.id, kind: kind, index: index, tables: names,
            includesOrdinaryTables: helpers.isEmpty ? nil : true, described: described)
        let asked = helpers.subtracting(avoided).sorted()
        for node in asked { lease.add(node) }
        let helping = await peers.contents(
            .openCut, opening, on: asked, timeout: Self.helperTimeout)
        let rest = helping.values.reduce(sought.shards) {
            $0.subtracting($1.held(inMapOf: sought.shardCount))
        }
        // Only a watch can still reach this node's definition of a table.
        let own: [String: ShardHolding] = kind == .watch ? [:] : state.holdings
        let mismatch = NIOLockedValueBox(false)
        var (answers, refusal) = await peers.search(
            for: rest, avoiding: avoided.union(helping.keys)
        ) {
            [peers] node in
            lease.add(node)
            let contents = try CutContents(answer: await peers.call(.openCut, opening, at: node))
            if !contents.matches(own) {
                mismatch.withLockedValue { $0 = true }
                return (contents, [])
            }
            return (contents, contents.held(inMapOf: sought.shardCount))
        }
        answers.merge(helping) { _, helper in helper }
        var uncovered = sought
        for contents in answers.values {
            uncovered.shards.subtract(contents.held(inMapOf: sought.shardCount))
        }
        let nodes = uncovered.shards.isEmpty ? standbys(for: answers, in: state) : []
        for node in nodes { lease.add(node) }
        let standbys = await peers.contents(.openCut, opening, on: nodes, timeout: Standbys.timeout)
        try Task.checkCancellation()
        return Opened(
            lease: lease, answers: answers.merging(standbys) { first, _ in first },
            standbys: Set(standbys.keys), uncovered: uncovered, refusal: refusal,
            hasMismatch: mismatch.withLockedValue { $0 })
    }

    /// The further nodes that a long read needs in order to outlast the failure of any one holder.
    private func standbys(
        for answers: [RaftNodeID: CutContents], in state: DatabaseState
    ) -> [RaftNodeID] {
        guard let request, let table = try? state.outline(of: request.table),
            let demand = try? database.reader.demand(of: request, in: state)
        else { return [] }
        let shards = Standbys.shards(
            for: request, isKeyed: !table.primaryKey.isEmpty, demand,
            holdings: answers.values.compactMap { $0.tables[table.name] })
        guard !shards.isEmpty else { return [] }
        return Array(
            peers.directory.assign(shards, excluding: avoided.union(answers.keys)).nodes.keys)
    }

    /// Returns the answers of the nodes that have the state at the index.
    private func fix(
        _ reference: CutReference, on nodes: some Collection<RaftNodeID> & Sendable,
        attempt: Int
    ) async -> [RaftNodeID: CutContents] {
        // The first attempt soon moves on to other holders. Later ones wait longer, in case all nodes are slow.
        let timeout =
            peers.timeout * (attempt * attempt) / (Self.attemptCountMax * Self.attemptCountMax)
        return await peers.contents(.fixCut, reference, on: nodes, timeout: timeout)
    }
}

extension CutContents {
    fileprivate func matches(_ own: [String: ShardHolding]) -> Bool {
        own.allSatisfy { tables[$0]?.isCompatible(with: $1) == true }
    }
}
