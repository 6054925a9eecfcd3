internal import MarbleArrow

/// Groups small commits and divides large ones, so that a destination's transaction always ends at a log index.
struct CommitBuffer {
    struct Portion {
        var rows: [SinkRows] = []
        /// The index that the rows complete. Nil if they end within a commit.
        var index: UInt64?
        fileprivate var byteCount: Int = 0

        init(index: UInt64? = nil) { self.index = index }

        /// The log indexes of the rows, without repetitions.
        var commits: [UInt64] {
            var commits: [UInt64] = []
            for part in rows {
                for row in 0..<part.count where commits.last != part.indexes.uint64(at: row) {
                    commits.append(part.indexes.uint64(at: row))
                }
            }
            return commits
        }

        /// The commits up to an index, and the others.
        func divided(after last: UInt64) -> (Portion, Portion) {
            var (first, rest) = (Portion(index: last), Portion(index: index))
            for part in rows {
                let end =
                    (0..<part.count).last { part.indexes.uint64(at: $0) <= last }.map { $0 + 1 }
                    ?? 0
                first.append(end == part.count ? part : SinkRows(part, 0..<end))
                if end < part.count { rest.append(SinkRows(part, end..<part.count)) }
            }
            return (first, rest)
        }

        fileprivate mutating func append(_ new: SinkRows) {
            guard new.count > 0 else { return }
            rows.append(new)
            // The constants stand for the added columns, and for the objects of a small batch.
            byteCount += new.rows.byteCount + (new.previous?.byteCount ?? 0) + 32 * new.count
            byteCount += 4096 + 256 * new.rows.columns.count
        }
    }

    private var complete: Portion = Portion()
    private var incomplete: Portion = Portion()
    /// A lower index is no news, or precedes rows that were already taken.
    private var nextIndex: UInt64
    private var isInSnapshot: Bool
    private let byteCountMax: Int

    /// - Parameter index: nil if the stream begins with a snapshot.
    init(after index: UInt64?, byteCountMax: Int = 8 << 20) {
        (nextIndex, isInSnapshot) = (index.map { $0 &+ 1 } ?? 0, index == nil)
        self.byteCountMax = byteCountMax
    }

    /// Whether the stream must wait for `take`. A snapshot shares its transaction with no later commit.
    var isFull: Bool {
        complete.byteCount + incomplete.byteCount >= byteCountMax
            || isInSnapshot && complete.index != nil
    }

    /// Adds a message, whose rows can continue beyond its index.
    mutating func add(_ rows: SinkRows?, index: UInt64?) {
        if let rows { incomplete.append(rows) }
        guard let index, index >= nextIndex else { return }
        (complete.index, nextIndex) = (index, index &+ 1)
        let (completed, rest) = incomplete.divided(after: index)
        for part in completed.rows { complete.append(part) }
        incomplete = rest
    }

    /// Returns all complete commits, or else a part of a large one.
    mutating func take() -> Portion? {
        if complete.index != nil {
            isInSnapshot = false
            return exchange(&complete, with: Portion())
        }
        guard incomplete.byteCount >= byteCountMax / 8, let last = incomplete.rows.last else {
            return nil
        }
        nextIndex = max(nextIndex, last.indexes.uint64(at: last.count - 1))
        return exchange(&incomplete, with: Portion())
    }
}
