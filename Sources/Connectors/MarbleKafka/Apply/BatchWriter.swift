internal import MarbleArrow
internal import MarbleConnector
internal import MarbleEnvironment
internal import MarbleFiles
internal import MarbleFlight

/// Commits batches together with their offsets. It decodes one batch while the previous one commits.
///
/// If the table refuses a batch, its halves are committed in turn, until a single message remains for the error table.
final class BatchWriter {
    private struct Pending {
        var batch: MessageBatch
        var plan: BatchPlan
        /// Includes the held messages.
        var messageCount: Int
        var rejections: [Int: String]
        /// The reason of a message that brings the rejections beyond their limit.
        var excess: String?
        var checkpoint: KafkaCheckpoint
        var bound: BoundKeeper?
        var task: Task<StoredPosition, any Error>
    }

    /// How long `--stop-on-rejections` delays rejected messages, to see whether more follow.
    private static let holdingTime: Duration = .seconds(5)

    /// What has been committed.
    private(set) var position: StoredPosition
    private(set) var checkpoint: KafkaCheckpoint
    private(set) var lastTimestamp: Int64?
    /// What the next commit stores.
    var notes: TopicNotes?
    /// The latest answer of the broker.
    var survey: TopicMonitor.Survey?
    /// As far as it has been committed; nil for a replay.
    var bound: BoundKeeper?
    private let tables: TargetTables
    private let options: KafkaOptions
    private let payloads: PayloadDecoder
    private let progress: ConnectorProgress
    private let widener: ColumnWidener
    private var pending: Pending?
    /// Rejected messages that await the next commit.
    private var held: (batch: MessageBatch, rejections: [Int: String]) = (MessageBatch(), [:])
    /// Mostly rejected messages after the held ones. They are planned again with the next batch.
    private var deferred: MessageBatch?
    private var holdingStart: ContinuousClock.Instant?
    /// For the next batch. It is read before a large commit begins, because a read would wait for that commit.
    private var nextTable: TableDefinition?

    init(
        _ tables: TargetTables, payloads: PayloadDecoder, position: StoredPosition,
        checkpoint: KafkaCheckpoint, progress: ConnectorProgress
    ) {
        (self.tables, options, self.payloads, self.progress) = (
            tables, tables.options, payloads, progress
        )
        (self.position, self.checkpoint, notes) = (position, checkpoint, checkpoint.notes)
        widener = ColumnWidener(tables, progress: progress)
    }

    /// Returns once the batch's last commit has begun. Delayed messages need further calls, with or without messages.
    func write(_ batch: MessageBatch) async throws {
        var joined = deferred.take()
        joined?.append(batch)
        if joined != nil, batch.messages.isEmpty, mayHold { return deferred = joined }
        try await store(joined ?? batch, mayDefer: true)
    }

    private var mayHold: Bool {
        options.stopsOnRejections && .now - (holdingStart ?? .now) < Self.holdingTime
    }

    private func store(_ batch: MessageBatch, mayDefer: Bool = false) async throws {
        var table: TableDefinition? = nextTable.take()
        guard !batch.messages.isEmpty else { return try await begin(BatchPlan(), batch) }
        if table == nil { table = try await tables.definition(mustExist: checkpoint.hasTable) }
        let plan: BatchPlan?
        do { plan = try await self.plan(batch, table) } catch {
            return try await recover(from: error, batch, table)
        }
        if let plan { return try await begin(plan, batch, mayDefer: mayDefer) }
        for half in batch.halves { try await store(half) }
    }

    /// Waits until all batches are committed. After an error, the writer must not be used.
    func settle() async throws {
        while let commit = pending.take() {
            do {
                position = try await withTaskCancellationHandler {
                    try await commit.task.value
                } onCancel: { [task = commit.task] in
                    task.cancel()
                }
            } catch {
                await tables.target.rollBack()
                guard !commit.plan.writes.isEmpty else { throw Self.unrecoverable(error) }
                do { try await recover(from: error, commit.batch, commit.plan.table) } catch {
                    throw Self.unrecoverable(error)
                }
                continue
            }
            (checkpoint, bound) = (commit.checkpoint, commit.bound)
            lastTimestamp = commit.batch.messages.last?.timestamp ?? lastTimestamp
            (held, holdingStart) = ((MessageBatch(), [:]), nil)
            report(commit)
        }
    }

    private func report(_ commit: Pending) {
        if progress.status.rejectedRows == 0,
            let first = commit.rejections.min(by: { $0.key < $1.key })
        {
            progress.log(
                "rejected messages go to table \"\(options.errorTable)\"; the first reason: \(first.value)"
            )
        }
        // A separate update logs even a problem that ends within the batch.
        if let reason = commit.excess {
            progress.update {
                $0.replaceProblems(
                    of: .rejecting, with: RejectionWindow.problem(options, reason: reason))
            }
        }
        progress.update {
            $0.rows += UInt64(commit.messageCount)
            $0.rejectedRows += UInt64(commit.rejections.count)
            if checkpoint.rejections?.isRejecting != true {
                $0.replaceProblems(of: .rejecting, with: nil)
            }
        }
    }

    /// Ends the commit in flight, with either outcome.
    func abandon() async {
        pending?.task.cancel()
        _ = await pending.take()?.task.result
    }

    /// An error that a later batch can't mistake for its own refusal.
    private static func unrecoverable(_ error: any Error) -> any Error {
        refusal(error).map { ConnectorError($0) } ?? error
    }

    /// Nil unless the rows may be at fault.
    private static func refusal(_ error: any Error) -> String? {
        guard let failure = error as? FlightError else { return (error as? ArrowError)?.message }
        return failure.code == .invalidArgument
            || [.duplicateKey, .schemaMismatch].contains(failure.reason) ? failure.message : nil
    }

    private func recover(from error: any Error, _ batch: MessageBatch, _ table: TableDefinition?)
        async throws
    {
        guard let reason = Self.refusal(error) else { throw error }
        nextTable = nil
        if batch.messages.count > 1 {
            for half in batch.halves { try await store(half) }
        } else if try await tables.definition(mustExist: checkpoint.hasTable) != table {
            try await store(batch)
        } else {
            try await begin(BatchPlan(rejections: [0: reason]), batch)
        }
    }

    /// Nil if the batch must be divided.
    private func plan(_ batch: MessageBatch, _ table: TableDefinition?) async throws -> BatchPlan? {
        widener.forgetOldRefusals()
        var (table, addsColumns) = (table, true)
        let count = batch.messages.count
        while count == 1
            || count * (table?.schema.nestedColumnCount ?? 0) <= BatchPlanner.valueCountMax,
            let set = try await ChangeReader.read(
                batch, payloads, options, table, partitionCount: checkpoint.partitions.count)
        {
            if payloads.hasTruncatedTimes {
                progress.notice(
                    "warning: times are truncated to microseconds; to keep all digits, use a VARCHAR or nanosecond column"
                )
            }
            if payloads.hasUnreadSchemas {
                progress.notice(
                    "warning: the messages have schema IDs, but the types of new columns are inferred; to use the declared types, specify --schema-registry"
                )
            }
            let planner = BatchPlanner(
                options: options, table: table, addsColumns: addsColumns,
                typesByValues: widener.typesByValues, refusal: widener.refusal)
            switch try planner.step(for: set, messageCount: count) {
            case .commit(let plan): return plan
            case .divide: return nil
            case .add(let fields):
                let extended = try await extend(table, by: fields, key: set.key)
                (table, addsColumns) = (extended, extended != table)
            case .widen(let field, let old):
                try await settle()
                try await widener.widen(to: field, in: old, at: position)
                table = try await tables.definition(mustExist: true)
            }
        }
        return nil
    }

    private func extend(_ table: TableDefinition?, by fields: [ArrowField], key: [String])
        async throws -> TableDefinition?
    {
        try await settle()
        if let table {
            try await tables.add(fields, to: table)
        } else {
            try await tables.create(fields, key: key)
        }
        let list: String = fields.map { "\($0.name) \($0.type)" }.joined(separator: ", ")
        progress.log("\(table == nil ? "created" : "extended") table \"\(options.table)\": \(list)")
        return try await tables.definition(mustExist: true)
    }

    private func begin(_ plan: BatchPlan, _ batch: MessageBatch, mayDefer: Bool = false)
        async throws
    {
        try await settle()
        let heldCount = held.batch.messages.count
        var (all, rejections) = heldCount == 0 ? (batch, plan.rejections) : held
        if heldCount > 0 {
            all.append(batch)
            for (index, reason) in plan.rejections { rejections[heldCount + index] = reason }
        }
        let count = all.messages.count
        var next = checkpoint
        var excess: Int?
        if count > 0, options.replays {
            next.countReplay()
            if rejections.count < count { next.rejections = nil }
        } else if count > 0 {
            next.rejections = next.rejections ?? RejectionWindow()
            excess = next.rejections?.add(rejections, messageCount: count)
            next.markProvisional(options.stopsOnRejections ? rejections : [:], of: all)
        }
        if options.stopsOnRejections, let excess {
            try await stop(before: excess - heldCount, in: batch, reason: rejections[excess])
        }
        if mayHold, count > 0, rejections.count == count {
            // This delays no row, so each further rejection extends the time.
            if count > heldCount { holdingStart = .now }
            held = (all, rejections)
            return
        }
        if mayHold, mayDefer,
            let start = RejectionWindow.suspectStart(rejections, messageCount: count)
        {
            return try await deferMessages(from: max(start - heldCount, 0), of: batch)
        }
        next.advance(over: all)
        next.notes = notes
        next.hasTable = next.hasTable || plan.table != nil
        var bound = bound
        let boundValue = try await bound?.advance(
            by: plan, of: batch, to: next.partitions.map(\.next), survey: survey, in: tables,
            hasTable: next.hasTable)
        guard next != checkpoint || boundValue != bound?.position.value else { return }
        let earlierBound = bound?.position
        bound?.position.value = boundValue
        if batch.isFull { nextTable = try await tables.definition(mustExist: next.hasTable) }
        pending = Pending(
            batch: batch, plan: plan, messageCount: count, rejections: rejections,
            excess: excess.flatMap { rejections[$0] }, checkpoint: next, bound: bound,
            task: commit(
                plan, rejections, of: all, next, bound: earlierBound.map { ($0, boundValue) }))
    }

    private func deferMessages(from start: Int, of batch: MessageBatch) async throws {
        let parts = batch.divided(at: start)
        if start > 0 { try await store(parts[0]) }
        try await settle()
        var rest = MessageBatch()
        rest.append(parts[1])
        (deferred, holdingStart) = (rest, holdingStart ?? .now)
    }

    private func stop(before end: Int, in batch: MessageBatch, reason: String?) async throws
        -> Never
    {
        if end > 0 { try await store(batch.divided(at: end)[0]) }
        try await settle()
        throw RejectionStop(reason: reason, position: position, checkpoint: checkpoint)
    }

    private func commit(
        _ plan: BatchPlan, _ rejections: [Int: String], of batch: MessageBatch,
        _ next: KafkaCheckpoint, bound: (position: StoredPosition, value: String?)?
    ) -> Task<StoredPosition, any Error> {
        Task { [tables, options, position] in
            let errors = tables.errors
            var rejected = try errors.rows(rejections, of: batch)
            if !rejections.isEmpty {
                rejected = try await rejected.select(
                    errors.columns(of: tables.createErrorTable(), for: batch))
            }
            let commit = SourceCommit(tables.target)
            if plan.truncates { commit.truncate(options.table) }
            for write in plan.writes {
                try await commit.write(write.rows, write.operation, to: options.table)
            }
            var position = position
            commit.set(&position, to: try PositionJSON.text(of: next))
            // The bound accompanies each write, because that makes it apply to the table.
            if case (var own, let value)? = bound, own.value ?? value != nil {
                commit.set(&own, to: value)
            }
            if options.replays {
                try await commit.flush()
                try await errors.delete(batch.messages.map(\.place))
            }
            try await commit.write(rejected, to: options.errorTable)
            try await commit.finish()
            return position
        }
    }
}
