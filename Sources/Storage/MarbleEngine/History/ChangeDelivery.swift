internal import MarbleArrow
internal import MarbleDB
internal import MarbleJSON
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Sends one subscriber its rows, from a snapshot, the table's journal, memory or the log, and tracks its position.
struct ChangeDelivery: Delivery {
    /// All changes up to this entry have been sent.
    private(set) var index: RaftIndex
    private let subscription: ChangeSubscription
    /// Nil unless the subscriber has requested keyed changes.
    private var keyed: KeyedChanges?
    private let hold: ChangeHolds.Hold
    private let sink: any MessageSink
    private let node: NodeContext
    private let memory: ChangeMemory
    /// The index in the last message.
    private var reportedIndex: RaftIndex?
    private var reportTime: Instant?
    /// Whether the current call of `sendChanges` has found any.
    private var hasChanges: Bool = false

    /// A subscriber whose condition matches nothing learns its position this often.
    private static let filteredInterval: Duration = .seconds(1)

    init(
        _ subscription: ChangeSubscription, keyed: KeyedChanges?, hold: ChangeHolds.Hold,
        to sink: any MessageSink,
        _ node: NodeContext
    ) {
        memory = ChangeMemory(allowance: sink.allowance, isNetted: keyed != nil)
        (index, self.keyed) = (subscription.startIndex, keyed)
        (self.subscription, self.hold, self.sink, self.node) = (subscription, hold, sink, node)
    }

    var isIndexReported: Bool { reportedIndex == index }

    mutating func sendProgress(columnsChanged: RaftIndex? = nil) async throws {
        let summary: ByteBuffer = report(index, columnsChanged: columnsChanged)
        try await sink.write(
            StreamMessage(batch: .empty(subscription.schema), appMetadata: summary))
    }

    private mutating func report(_ index: RaftIndex, columnsChanged: RaftIndex? = nil) -> ByteBuffer
    {
        (reportedIndex, reportTime) = (index, node.runtime.now)
        return Self.summary(index, columnsChanged: columnsChanged)
    }

    /// Sends what remains of some changes after the condition, and advances the position.
    private mutating func send(_ batches: [ChangeSubscription.Batch], through end: RaftIndex)
        async throws
    {
        for batch in batches {
            if keyed == nil {
                try await sink.write(
                    StreamMessage(batch: batch.rows, appMetadata: report(batch.index)))
            } else {
                try await sendKeyed(batch.rows)
            }
        }
        try await finishKeyedCommit(through: end)
        (index, hasChanges) = (end, true)
        guard batches.isEmpty || keyed != nil else { return }
        try Task.checkCancellation()
        await Task.yield()
        if reportTime.map({ node.runtime.now - $0 >= Self.filteredInterval }) ?? true {
            try await sendProgress()
        }
    }

    // MARK: Keyed changes

    /// Sends the commits that precede the last one among some rows.
    private mutating func sendKeyed(_ rows: ArrowRecordBatch) async throws {
        var rest = rows
        while let later = try keyed?.add(rest) {
            try await finishKeyedCommit(through: .max)
            rest = later
        }
    }

    /// Sends the pending commit, unless it follows an entry. Only its last message has its index.
    private mutating func finishKeyedCommit(through end: RaftIndex) async throws {
        guard let commit = keyed?.pendingIndex, commit <= end else { return }
        let incomplete = Self.summary(index)
        let sink = sink
        var last: ArrowRecordBatch?
        try await keyed?.finish { rows in
            guard let earlier = exchange(&last, with: rows) else { return }
            try await sink.write(StreamMessage(batch: earlier, appMetadata: incomplete))
        }
        index = commit
        if let last {
            try await sink.write(StreamMessage(batch: last, appMetadata: report(commit)))
        }
    }

    // MARK: The snapshot

    mutating func sendSnapshot(_ request: ScanRequest) async throws {
        let scan = try await Self.start(request, on: node)
        do {
            index = try subscription.start(afterSnapshotAt: scan.head.index)
        } catch ChangeFeedError.interrupted(let reason) {
            throw EngineError(.unavailable, "\(reason); subscribe again on any node")
        }
        keyed?.restart(after: index)
        let metadata: ByteBuffer = JSONWriter.object { $0.member("snapshot", index) }
        let scanMemory = ScanMemory(scan, sink.allowance)
        if scanMemory.mustWait { try await scanMemory.wait() }
        while let rows = try await scan.next() {
            try scanMemory.update()
            for batch in try subscription.batches(ofSnapshot: rows, at: index) {
                try await sink.write(StreamMessage(batch: batch.rows, appMetadata: metadata))
            }
        }
        try await sendProgress()
    }

    // MARK: Changes

    /// Sends all changes that this node has applied, and returns whether there were any, even if none met the condition.
    mutating func sendChanges() async throws -> Bool {
        hasChanges = false
        while true {
            let start: RaftIndex = index
            keyed?.restart(after: start)
            do {
                switch try source(after: start) {
                case .memory(let window): try await sendFromMemory(window)
                case .journal(let merge): try await sendFromJournal(merge)
                }
            } catch ChangeFeedError.forgotten(let after, let begin) {
                keyed?.restart(after: index)
                try await sendFromLog(through: begin)
                if index == start { throw ChangeFeedError.forgotten(after: after, begin: begin) }
            }
            if index == start { return hasChanges }
        }
    }

    /// The next changes. A subscriber with small batches also takes fewer changes from memory at a time.
    private func source(after start: RaftIndex) throws -> ChangeSubscription.Source {
        let source = try subscription.source(after: start)
        guard case .memory(let window) = source, case let size = memory.partByteCount(of: window),
            size < min(window.byteCount, ChangeSubscription.byteCountMax)
        else { return source }
        return try subscription.source(after: start, byteCountMax: size)
    }

    private mutating func send(_ window: ChangeWindow) async throws {
        hold.advance(to: window.end)
        guard !window.isEmpty else { return index = window.end }
        for part in window.parts(byteCountMax: memory.partByteCount(of: window)) {
            try await send(subscription.batches(of: part), through: part.end)
        }
    }

    /// Adds the rows of the shards that this node lacks first.
    private mutating func sendFromMemory(_ incomplete: ChangeWindow) async throws {
        guard !incomplete.isEmpty else { return try await send(incomplete) }
        let shared = try await memory.reserve(
            incomplete, of: subscription.table, partByteCount: memory.partByteCount(of: incomplete))
        defer { withExtendedLifetime(shared) {} }
        guard incomplete.gap != nil else { return try await send(incomplete) }
        var window: ChangeWindow = incomplete
        var search = ShardSearch(node)
        try await RemoteChanges.fill(&window, of: subscription, &search)
        guard let gap = window.gap else { return try await send(window) }
        // The other nodes discard the changes of a table that is dropped or renamed, and may be ahead of this node.
        try await node.barrier.linearize()
        _ = try subscription.window(after: index)
        if let outage = search.outage(of: gap.shards) { throw resumable(outage) }
        try await sendFromLog(through: window.end)
        guard index == window.start else { return }
        throw EngineError(
            .outOfRange,
            "the nodes no longer retain all changes of table \(JSONValue.quoted(subscription.table)) in \(gap.shards) after index \(index); read the table, then resume after the index of that read",
            reason: .changesUnavailable)
    }

    /// Sends the changes up to an entry, as far as this node's log determines them.
    private mutating func sendFromLog(through end: RaftIndex) async throws {
        guard let changes = subscription.loggedChanges(after: index, through: end) else { return }
        var reader = LoggedChangeReader(changes, memory: memory, on: node)
        while var window = try await reader.next() {
            // Only the nodes that stored a shard know which identities its rows have kept.
            var search = ShardSearch(node)
            if node.raft.shards?.pool?.placements != nil {
                try await RemoteChanges.fill(&window, of: subscription, &search)
            }
            try await send(window.completePrefix)
            guard let gap = window.gap else { continue }
            if let outage = search.outage(of: gap.shards) { throw resumable(outage) }
            return
        }
    }

    /// Continues from memory if the journal is dropped between two entries.
    private mutating func sendFromJournal(_ range: JournalMerge) async throws {
        var merge: JournalMerge = range
        // The other nodes needn't keep in memory what their journals have.
        hold.advance(to: merge.range.end)
        var search = ShardSearch(node)
        var lastRowIndex: RaftIndex = 0
        while true {
            guard let missing = try await memory.fill(&merge, &search) else {
                // This throws if the subscription has ended meanwhile.
                _ = try subscription.source(after: index)
                try await send([], through: index)
                continue
            }
            guard missing.isEmpty else {
                // Other nodes may be ahead in expiring or dropping the journal.
                try await node.barrier.linearize()
                if case .memory(let window) = try subscription.source(after: index) {
                    if lastRowIndex > index { throw ChangeFeedError.journalRemoved }
                    return try await sendFromMemory(window)
                }
                throw resumable(search.outage(of: missing) ?? node.directory.unavailable(missing))
            }
            guard let rows = try merge.next() else { break }
            lastRowIndex = rows.columns[0].uint64(at: rows.rowCount - 1)
            let end: RaftIndex = merge.completeIndex
            try await send(
                subscription.batches(ofJournal: rows, from: index, through: end), through: end)
        }
        try await finishKeyedCommit(through: merge.range.end)
        index = merge.range.end
    }

    private func resumable(_ outage: EngineError) -> EngineError {
        var error: EngineError = outage
        error.message += "; then resume after index \(index) on any node"
        return error
    }
}
