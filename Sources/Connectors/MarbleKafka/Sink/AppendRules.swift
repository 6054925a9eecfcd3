internal import MarbleArrow
internal import MarbleConnector
internal import MarbleSink

/// Which changes stop a sink with the envelope `append`.
struct AppendRules {
    let ignoresDeletes: Bool
    let appendsRewrites: Bool

    private static let otherEnvelope: String =
        "specify --envelope upsert or debezium, and --key if the table has none"

    static func inexpressibleUpdate(index: UInt64) -> ConnectorError {
        ConnectorError(
            "the commit at index \(index) updates a row, which appends can't express; \(otherEnvelope), and \(TargetTopic.remedy)"
        )
    }

    func check(_ rows: SinkRows) throws {
        let refused: Int? = rows.operations.firstIndex {
            $0 == .update || ($0 == .delete && !ignoresDeletes)
        }
        guard let row = refused else { return try checkRewrites(rows) }
        let index: UInt64 = rows.indexes.uint64(at: row)
        guard rows.operations[row] == .delete else { throw Self.inexpressibleUpdate(index: index) }
        throw ConnectorError(
            "the commit at index \(index) deletes a row, which appends can't express. A view also deletes rows when they expire in its source. Add --ignore-deletes to keep their messages and continue; or \(Self.otherEnvelope), and \(TargetTopic.remedy)"
        )
    }

    private func checkRewrites(_ rows: SinkRows) throws {
        guard !appendsRewrites, !rows.rewrites.isEmpty else { return }
        for row in 0..<rows.count where rows.operations[row] == .insert {
            let index = rows.indexes.uint64(at: row)
            guard rows.rewrites.contains(index) else { continue }
            throw ConnectorError(
                "the commit at index \(index) replaces rows in a migration, copy or rebuild, and without a key, changed rows can't be told from new ones. To deliver each row once, \(TargetTopic.remedy); to append all those rows to this topic, run it once with --append-rewrites"
            )
        }
    }

    /// A warning if some accepted rows include the deletes of a commit after which rows are often loaded again.
    func removalWarning(for rows: SinkRows) -> String? {
        guard !appendsRewrites, !rows.removals.isEmpty else { return nil }
        let row = (0..<rows.count).first {
            rows.operations[$0] == .delete && rows.removals.contains(rows.indexes.uint64(at: $0))
        }
        return row.map {
            "warning: the commit at index \(rows.indexes.uint64(at: $0)) deletes rows in a truncation, replacement or full refresh, so the topic repeats any of them that are inserted again, even with another key or other values. If you have reloaded rows, \(TargetTopic.remedy)"
        }
    }

    /// What the operator should know at the start.
    func warnings(for layout: SinkLayout) -> [String] {
        if ignoresDeletes, layout.key == nil {
            return [
                "warning: \"\(layout.table)\" has no key, so --ignore-deletes appends an updated row again, and skips a new row if an equal one leaves in the same commit; specify --key to stop at updates"
            ]
        }
        var warnings: [String] = []
        if layout.expectsUpdates {
            warnings.append(
                "warning: view \"\(layout.table)\" can update its rows, which will stop this sink; deliver a view of only the final rows, or \(Self.otherEnvelope)"
            )
        }
        if layout.expectsDeletes, !ignoresDeletes {
            warnings.append(
                "warning: view \"\(layout.table)\" deletes rows as they expire in its source or leave its time window, which will stop this sink; add --ignore-deletes to keep their messages"
            )
        }
        return warnings
    }
}
