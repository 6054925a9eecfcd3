import NIOCore

/// The replicated state of a table's watermark (`docs/internals/event-time.md`).
package struct Watermark: Sendable, Equatable {
    /// It never decreases. Nil until the table has had a row.
    package private(set) var time: CommitTime?
    /// The highest event time that was accepted, or that idleness has reached.
    package private(set) var highest: CommitTime?
    /// The commit time of the last write of rows, or of the watermark's definition.
    package private(set) var writtenAt: CommitTime
    /// The number of the rows that were too far ahead, and the commit time of the last.
    package private(set) var aheadCount: UInt64 = 0
    package private(set) var aheadAt: CommitTime?
    /// The commit time of the last advance, and of the first write since then.
    package private(set) var advancedAt: CommitTime?
    package private(set) var stalledSince: CommitTime?
    /// The names of the positions that have a `WatermarkBound` for it, in the order of their first commit.
    package var producers: [String] = []

    init(at time: CommitTime) { writtenAt = time }

    /// Notes the rows of a commit.
    mutating func add(_ times: EventTimes, at commit: CommitTime) {
        writtenAt = max(writtenAt, commit)
        stalledSince = stalledSince ?? writtenAt
        if let time = times.highest { raise(to: time) }
        guard times.aheadCount > 0 else { return }
        aheadCount &+= UInt64(times.aheadCount)
        aheadAt = writtenAt
    }

    mutating func raise(to time: CommitTime) { highest = max(highest ?? time, time) }

    /// The producer with the lowest bound.
    package func lowestBound(in positions: NamedPositions) -> (
        producer: String, bound: WatermarkBound
    )? {
        producers.compactMap { name in
            positions.bound(named: name).map { (name, $0) }
        }.min { $0.1.time < $1.1.time }
    }

    /// Applies the rows and the bounds so far, and returns whether `time` has advanced.
    mutating func advance(by rule: WatermarkRule, positions: NamedPositions, at commit: CommitTime)
        -> Bool
    {
        producers.removeAll { positions.bound(named: $0) == nil }
        guard let highest else { return false }
        let next = min(highest, lowestBound(in: positions)?.bound.time ?? highest).rewound(
            by: rule.delay)
        guard next > time ?? .beginning else { return false }
        (time, advancedAt, stalledSince) = (next, max(commit, writtenAt), nil)
        return true
    }

    /// The time to which the clock may raise `highest`; nil while the table has recent rows, or if a producer is behind.
    func idleTime(at now: CommitTime, by rule: WatermarkRule, positions: NamedPositions)
        -> CommitTime?
    {
        // History that arrives some time after a table's creation must not be late.
        guard let highest, let period = rule.idleAfter, now.duration(since: writtenAt) >= period
        else {
            return nil
        }
        let time = min(now, lowestBound(in: positions)?.bound.time ?? now)
        return time > highest ? time : nil
    }
}

extension CommitTime {
    /// Stands for a watermark that has no time yet.
    package static let beginning: CommitTime = CommitTime(
        microseconds: RollupProgress.times.lowerBound)
}

extension Watermark {
    /// One snapshot record for each table, in the order of their names' bytes.
    static func records(of all: [String: Watermark]) -> [ByteBuffer] {
        all.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }.map { table, own in
            var record = ByteBuffer()
            record.writeText(table)
            for time in [
                own.writtenAt, own.time, own.highest, own.aheadAt, own.advancedAt, own.stalledSince,
            ] {
                record.writeInteger(time?.microseconds ?? .min, endianness: .little)
            }
            record.writeMultipleIntegers(
                own.aheadCount, UInt64(own.producers.count), endianness: .little)
            for name in own.producers { record.writeText(name) }
            return record
        }
    }

    static func restore(_ record: SnapshotRecord, into catalog: inout Catalog) throws(DatabaseError)
    {
        var record = record
        func time() throws(DatabaseError) -> CommitTime? {
            let microseconds = try record.integer(Int64.self)
            return microseconds == .min ? nil : CommitTime(microseconds: microseconds)
        }
        let table = try record.text()
        var own = Watermark(at: try time() ?? .beginning)
        (own.time, own.highest, own.aheadAt) = try (time(), time(), time())
        (own.advancedAt, own.stalledSince) = try (time(), time())
        own.aheadCount = try record.integer(UInt64.self)
        for _ in 0..<(try record.count()) { own.producers.append(try record.text()) }
        try record.finish()
        guard catalog.byName[table]?.options.watermark != nil,
            catalog.watermarks.updateValue(own, forKey: table) == nil
        else {
            throw SnapshotRecord.damaged(
                "the watermark of table \"\(table)\" doesn't fit the table, or occurs twice")
        }
    }
}

extension SharedCatalog {
    /// By the names of the tables.
    package var watermarks: [String: Watermark] { withLock { $0.watermarks } }
}
