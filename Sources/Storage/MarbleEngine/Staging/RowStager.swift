internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleJSON
internal import NIOCore

/// Fills and drops the staging tables of this node's commits. Ordinary write streams carry the rows, so they travel through their
/// shards, and follow moves and splits.
struct RowStager: Sendable {
    private let catalog: CatalogService
    private let streams: WriteStreams
    private let node: NodeContext
    /// Tells this run's tables from those that the node has left behind.
    private let run: UInt32

    /// So many batches are kept until they are acknowledged.
    private static let windowCount: Int = 8
    /// Of attempts without progress, half an election timeout apart.
    private static let attemptCountMax: Int = 20

    init(_ node: NodeContext, catalog: CatalogService, streams: WriteStreams) {
        (self.node, self.catalog, self.streams) = (node, catalog, streams)
        run = UInt32(truncatingIfNeeded: node.runtime.wallTime.microseconds)
    }

    /// Returns the commit with its drafts in staging tables.
    ///
    /// - Parameter tables: receives their names, also if this fails.
    func stage(_ commit: Commit, tables: inout [String]) async throws -> Commit {
        var commit: Commit = commit
        let worker: any BlockingWorker = node.runtime.makeWorker(name: "marble-stage")
        let size: Int = node.database.drafting.partByteCount / 2
        for draft in commit.drafts {
            do {
                // Otherwise a series of commits could outrun the journal, and retain ever more replaced rows.
                _ = try await JournalReader.waitUntilWritten(draft.name, on: node)
                var reference: StagedRowsReference = try await worker.run {
                    draft.reference(in: node.database)
                }
                guard reference.rankByteCount <= node.database.commitByteCountMax else {
                    throw EngineError(
                        .resourceExhausted,
                        "it has no primary key, and the list of the changed rows exceeds a log entry; change fewer rows at a time, or raise the setting max_message_bytes"
                    )
                }
                if let part = try await stage(
                    draft.writtenRows(batchByteCountMax: size), on: worker, &tables)
                {
                    reference.rows = part
                }
                if let part = try await stage(
                    draft.deletedKeys(batchByteCountMax: size), on: worker, &tables)
                {
                    reference.deletedKeys = part
                }
                if let part = draft.stagedRows { reference.rows = part }
                commit.add(reference, for: draft)
            } catch {
                throw uncommitted(
                    EngineError(answering: error), table: draft.name, staging: tables.last)
            }
        }
        return commit
    }

    /// Whichever batches have arrived, the commit had no effect.
    private func uncommitted(_ error: EngineError, table: String, staging: String?) -> EngineError {
        let cause: String =
            staging.map { error.message.replacing($0, with: "\(table) (discarded copy)") }
            ?? error.message
        return EngineError(
            error.code,
            "nothing was committed, because staging the rows of table \"\(table)\" failed: \(cause)",
            reason: error.reason == .outcomeUnknown ? .noLeader : error.reason, cause: error)
    }

    /// Nil if the source has no rows.
    private func stage(
        _ source: DraftChanges.Source, on worker: any BlockingWorker, _ tables: inout [String]
    ) async throws -> StagedRowsReference.Part? {
        let name: String = newName()
        let part = try await fill(name, from: source, session: name, on: worker) {
            tables.append(name)
            try await create(name, for: source)
        }
        return part.rowCount == 0 ? nil : try await verified(part, in: name)
    }

    /// A name for a staging table that this node drops if it restarts.
    func newName() -> String {
        StagingTable.name(
            node: node.id, run: run, number: UInt32(truncatingIfNeeded: node.runtime.random()))
    }

    func create(_ name: String, for source: DraftChanges.Source) async throws {
        try await retrying(accepting: .tableExists) { _ in
            try await catalog.apply(
                .create(table: name, schema: source.schema, primaryKey: source.primaryKey))
        }
    }

    /// Writes all rows of a source to a staging table, and returns their size.
    ///
    /// - Parameters:
    ///   - session: makes a batch take effect once, however often it is sent.
    ///   - prepare: is called before the first batch is sent, if there is one.
    func fill(
        _ name: String, from source: DraftChanges.Source, session: String,
        on worker: any BlockingWorker, prepare: () async throws -> Void = {}
    ) async throws -> StagedRowsReference.Part {
        var part: StagedRowsReference.Part = StagedRowsReference.Part()
        var (unanswered, answeredCount): ([StreamMessage], Int) = ([], 0)
        func readNext() async throws -> StreamMessage? {
            let options: ByteBuffer = JSONWriter.object {
                $0.member("session", session)
                $0.member("sequence", answeredCount + unanswered.count + 1)
            }
            let next: (StreamMessage, Int)? = try await worker.run {
                try source.next().map {
                    (StreamMessage(batch: $0, appMetadata: options), $0.rowCount)
                }
            }
            guard let (message, rowCount) = next else { return nil }
            part.rowCount += rowCount
            part.byteCount += message.body.readableBytes
            unanswered.append(message)
            precondition(unanswered.count <= Self.windowCount, "retries never grow the window")
            return message
        }
        guard try await readNext() != nil else { return part }
        try await prepare()
        try await retrying { hasProgressed in
            let writer: StreamWriter = StreamWriter(
                StreamRequest(table: name, schema: StreamMessage(schema: source.schema).header),
                to: streams)
            defer { writer.cancel() }
            for message in unanswered { try await writer.write(message) }
            while true {
                while unanswered.count < Self.windowCount, let message = try await readNext() {
                    try await writer.write(message)
                }
                guard !unanswered.isEmpty, try await writer.receipt() != nil else { return }
                unanswered.removeFirst()
                (answeredCount, hasProgressed) = (answeredCount + 1, true)
            }
        }
        return part
    }

    /// A part with the ID of its table, once that is known to have all rows. A session can be evicted, and a table dropped or
    /// restored.
    func verified(_ given: StagedRowsReference.Part, in name: String) async throws
        -> StagedRowsReference.Part
    {
        var part: StagedRowsReference.Part = given
        try await retrying { _ in
            try await node.barrier.linearize()
            let state: DatabaseState = try await ReadView(node).state(of: [name])
            part.tableID = try state.outline(of: name).id
            let rowCount: Int = try await SnapshotRows(state, of: node.database).rowCount(of: name)
            guard rowCount != part.rowCount else { return }
            throw EngineError(
                .aborted,
                "\(rowCount) rows have arrived instead of \(part.rowCount). Retry the transaction",
                reason: .conflict)
        }
        return part
    }

    /// Repeats an idempotent step while the cluster is unavailable.
    ///
    /// - Parameter reason: that of an error which shows that an earlier attempt has succeeded.
    private func retrying(
        accepting reason: ErrorReason? = nil,
        _ step: (_ hasProgressed: inout Bool) async throws -> Void
    ) async throws {
        var attemptCount: Int = 0
        while true {
            var hasProgressed: Bool = false
            do { return try await step(&hasProgressed) } catch {
                let failure: EngineError = EngineError(answering: error)
                if failure.reason == reason { return }
                attemptCount = hasProgressed ? 1 : attemptCount + 1
                guard failure.code == .unavailable || failure.reason == .tableAltered,
                    attemptCount < Self.attemptCountMax
                else { throw failure }
            }
            try await node.runtime.sleep(for: node.electionTimeout / 2)
        }
    }

    /// Drops staging tables in the background. A commit that is still on its way then either precedes that, or is refused.
    func discard(_ tables: [String]) {
        node.runtime.spawn {
            for name in tables {
                try? await retrying(accepting: .tableNotFound) { _ in
                    try await catalog.apply(.drop(table: name))
                }
            }
        }
    }

    /// Drops the tables that this node was filling when it stopped. `Maintenance` drops those of a node that never returns.
    func start(in jobs: PeriodicJobs) {
        guard !node.raft.isWitness else { return }
        jobs.start("dropping abandoned parts", every: .seconds(2), with: Int?.none) { version in
            guard exchange(&version, with: node.database.catalog.version) != version else { return }
            let names: [String] = node.database.catalog.names {
                StagingTable.isAbandoned($0, node: node.id, run: run)
            }
            if !names.isEmpty { version = nil }
            for name in names { try await catalog.apply(.drop(table: name)) }
        }
    }
}
