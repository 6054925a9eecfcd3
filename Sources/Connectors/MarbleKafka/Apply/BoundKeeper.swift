internal import MarbleArrow
internal import MarbleConnector

/// Determines the `ProducerBound` that a source commits with its rows, while its table has a watermark.
struct BoundKeeper {
    var position: StoredPosition
    private var times: PartitionTimes
    /// The table's options of a watermark, and how far ahead of the clock they accept a row, in microseconds.
    private var rule: (options: [String?], aheadMax: Int64)?

    private var ruleTime: ContinuousClock.Instant?

    private static let ruleLifetime: Duration = .seconds(3)

    init(position: StoredPosition, partitionCount: Int) {
        (self.position, times) = (position, PartitionTimes(partitionCount: partitionCount))
    }

    /// Includes the messages of a commit, and returns the next value of the position.
    ///
    /// - Parameters:
    ///   - offsets: the first ones after the commit.
    ///   - hasTable: whether the table has existed. The source of a quiet topic notices its loss only here.
    mutating func advance(
        by plan: BatchPlan, of batch: MessageBatch, to offsets: [Int64],
        survey: TopicMonitor.Survey?, in tables: TargetTables, hasTable: Bool
    ) async throws -> String? {
        // A table that gets a watermark waits for the bound, even if its topic is quiet.
        if plan.table != nil || ruleTime.map({ .now - $0 >= Self.ruleLifetime }) != false {
            ruleTime = .now
            let table =
                if let own = plan.table { own } else {
                    try await tables.definition(mustExist: hasTable)
                }
            try await readRule(of: table, in: tables)
        }
        guard rule != nil else { return nil }
        if !batch.messages.isEmpty {
            let now = TopicWatch.now * 1000
            times.add(highest(in: plan, of: batch, limit: now + (rule?.aheadMax ?? 0)), at: now)
        }
        if let survey { times.note(offsets: offsets, survey) }
        return ProducerBound.value(microseconds: times.bound.time, detail: times.bound.detail)
    }

    private mutating func readRule(of table: TableDefinition?, in tables: TargetTables) async throws
    {
        guard let table, table.watermarkColumn != nil else { return rule = nil }
        let options = ["delay", "max_ahead"].map { table.schema.metadata["marble.watermark_\($0)"] }
        guard rule?.options != options else { return }
        let name = tables.options.table.replacing("'", with: "''")
        let aheadMax = try await tables.target.outsideTransaction.integer(
            "SELECT CAST(coalesce(max(max_ahead_seconds), 0) * 1e6 AS BIGINT) FROM marble.watermarks WHERE \"table\" = '\(name)'"
        )
        rule = (options, aheadMax)
    }

    /// By partition. A row from the far future says nothing about its partition.
    private func highest(in plan: BatchPlan, of batch: MessageBatch, limit: Int64) -> [Int: Int64] {
        guard let (column, messages) = plan.eventTimes, case .timestamp(let unit, _) = column.type
        else { return [:] }
        let nanoseconds = Int128(unit.nanoseconds)
        let valueMax = Int64(clamping: Int128(limit) * 1000 / nanoseconds)
        var highest: [Int: Int64] = [:]
        for (row, message) in messages.enumerated() where !column.isNull(row) {
            guard case let value = column.int64(at: row), value <= valueMax else { continue }
            let partition = batch.messages[message].partition
            if value > highest[partition] ?? .min { highest[partition] = value }
        }
        return highest.mapValues { Int64(clamping: Int128($0) * nanoseconds / 1000) }
    }
}
