internal import MarbleArrow
internal import MarbleDB
internal import MarbleJSON
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Sends a sink its snapshot and the netted changes that its hold retains, and tracks its position.
struct SinkDelivery: Delivery {
    /// All changes up to this entry have been sent.
    private(set) var index: RaftIndex
    private var changes: SinkChanges
    private let held: HeldChanges
    private let sink: any MessageSink
    private let node: NodeContext
    /// The index in the last message.
    private var reportedIndex: RaftIndex?

    init(_ held: HeldChanges, _ changes: SinkChanges, to sink: any MessageSink, _ node: NodeContext)
    {
        index = held.subscription.startIndex
        (self.held, self.changes, self.sink, self.node) = (held, changes, sink, node)
    }

    private var memory: ChangeMemory { ChangeMemory(allowance: sink.allowance, isNetted: true) }

    var isIndexReported: Bool { reportedIndex == index }

    mutating func sendProgress(columnsChanged: RaftIndex? = nil) async throws {
        reportedIndex = index
        let summary = Self.summary(index, columnsChanged: columnsChanged)
        try await sink.write(StreamMessage(batch: .empty(changes.schema), appMetadata: summary))
    }

    mutating func sendSnapshot(_ request: ScanRequest) async throws {
        let scan = try await scan(request)
        index = try held.start(afterSnapshotAt: scan.head.index)
        if changes.uncheckedKey != nil {
            changes.liveKeys = try changes.makeLiveKeys(for: scan.head.schema)
        }
        let metadata = JSONWriter.object { $0.member("snapshot", index) }
        let scanMemory = ScanMemory(scan, sink.allowance)
        if scanMemory.mustWait { try await scanMemory.wait() }
        while let rows = try await scan.next() {
            try scanMemory.update()
            try changes.liveKeys?.load(rows)
            for batch in try held.subscription.batches(ofSnapshot: rows, at: index) {
                try await sink.write(StreamMessage(batch: batch.rows, appMetadata: metadata))
            }
        }
        try await sendProgress()
    }

    /// Ends at the entry that is the last one now, even if the table is written faster than the sink reads.
    mutating func sendChanges() async throws -> Bool {
        let limit = held.lastIndex
        var hasChanges = false
        while var merge = try held.changes(after: index, through: limit) {
            var search = ShardSearch(node)
            while let rows = try await next(of: &merge, &search) {
                hasChanges = true
                if let key = changes.uncheckedKey { changes.liveKeys = try await liveKeys(key) }
                try changes.add(rows)
                if changes.isFull { try await drain(through: merge.completeIndex) }
            }
            try await drain(through: merge.range.end)
        }
        if hasChanges, !isIndexReported { try await sendProgress() }
        return hasChanges
    }

    private mutating func drain(through end: RaftIndex) async throws {
        var reported = reportedIndex
        try await changes.drain(after: reportedIndex ?? held.subscription.startIndex, through: end)
        { [sink] batch, findings in
            reported = batch.index
            let summary = JSONWriter.object { writer in
                writer.member("index", batch.index)
                if !findings.rewrites.isEmpty {
                    writer.key("rewrites")
                    writer.array(findings.rewrites) { $0.value($1) }
                }
                if !findings.removals.isEmpty {
                    writer.key("removals")
                    writer.array(findings.removals) { $0.value($1) }
                }
            }
            try await sink.write(StreamMessage(batch: batch.rows, appMetadata: summary))
        }
        (index, reportedIndex) = (end, reported)
        try Task.checkCancellation()
        await Task.yield()
    }

    private func next(of merge: inout JournalMerge, _ search: inout ShardSearch) async throws
        -> ArrowRecordBatch?
    {
        while merge.completeIndex < merge.range.end {
            guard let missing = try await memory.fill(&merge, &search) else {
                try held.check(after: index)
                continue
            }
            if missing.isEmpty { return try merge.next() }
            // Other nodes may be ahead in expiring or dropping the journal.
            try await node.barrier.linearize()
            try held.check(after: index)
            throw search.outage(of: missing) ?? node.directory.unavailable(missing)
        }
        return nil
    }

    private func scan(_ request: ScanRequest) async throws -> ScanRouter.Scan {
        do { return try await Self.start(request, on: node) } catch {
            // The table may merely have been renamed.
            try held.check(after: index)
            throw error
        }
    }

    /// Finds the keys at the sink's position, from the current keys and the changes since.
    private func liveKeys(_ key: [String]) async throws -> LiveKeys {
        var request = ScanRequest(table: held.subscription.table)
        (request.columns, request.isUnordered) = (key, true)
        if let table = try? node.database.catalog.outline(of: request.table) {
            _ = try HeldChanges.positions(of: key, in: table.schema)
        }
        let scan = try await scan(request)
        let end = min(scan.head.index, held.lastIndex)
        var keys = try changes.makeLiveKeys(for: scan.head.schema)
        while let rows = try await scan.next() {
            try keys.load(rows)
            try Task.checkCancellation()
            await Task.yield()
        }
        var position = index
        while var merge = try held.changes(ofKey: key, after: position, through: end) {
            var search = ShardSearch(node)
            while let rows = try await next(of: &merge, &search) {
                try changes.undo(rows, in: &keys)
                try Task.checkCancellation()
                await Task.yield()
            }
            position = merge.range.end
        }
        try await keys.rewind()
        return keys
    }
}

extension EngineError {
    /// - Parameter index: how far the sink is.
    static func ending(_ error: SinkFeedError, table: String, sink: String, index: RaftIndex)
        -> Self
    {
        let (table, sink) = (JSONValue.quoted(table), JSONValue.quoted(sink))
        let message: String
        switch error {
        case .noHold:
            return Self(
                .failedPrecondition,
                "no changes are held for sink \(sink); call hold_changes first, or run the sink with --recopy if it was removed"
            )
        case .otherTable:
            return Self(
                .unavailable,
                "the table of sink \(sink) is not named \(table); resume under the name that hold_changes returns"
            )
        case .noKeyColumn(let column):
            return Self(
                .invalidArgument,
                "table \(table) has no column \(JSONValue.quoted(column)), which the key of sink \(sink) names; choose another key, and add --recopy if the sink has already run"
            )
        case .unknownIndex(let end):
            message =
                "the log ends at index \(end), before the index \(index) of sink \(sink): this is another cluster, or it was restored from a backup; run the sink with --recopy"
        case .lost(let reason):
            message =
                "sink \(sink) can't receive all changes of table \(table) after index \(index): \(reason); run the sink with --recopy"
        case .columnsChanged:
            message =
                "the columns of table \(table) changed after index \(index); subscribe again after that index"
        }
        return Self(.outOfRange, message, reason: .changesUnavailable)
    }
}
