import MarbleArrow
package import MarbleRaft

/// Examines the commits that replace all rows of a table or view. A row that gets a new identity there arrives as a delete and an
/// insert, so a sink that ignores deletes would append it again.
package struct RewriteDetector {
    /// The log indexes of such commits, in ascending order.
    package struct Findings: Sendable {
        /// They may have given new values to rows without a key.
        package let rewrites: [RaftIndex]
        /// They have deleted rows that hadn't expired, and that the same or a later commit may load again.
        package let removals: [RaftIndex]
    }

    /// What the catalog shows about the origin of a view's rows.
    struct Lineage {
        /// If every refresh replaces all rows: the entries that last replaced or altered each base table and view definition.
        var redefinitions: [RaftIndex]?
        /// The view's column with the name of a base table's retention column, and that table's period.
        var retention: (column: Int, period: Duration)?

        init(of table: String, columns: ArrowSchema, in catalog: Catalog) {
            guard let view = catalog.views.owner(of: table) else { return }
            let chain = catalog.views.withUpstream([view])
            let bases = catalog.views.baseTables(of: view).compactMap { catalog.byName[$0.table] }
            if !chain.allSatisfy(\.isIncremental) {
                redefinitions = bases.map(\.writeID) + chain.compactMap(\.revision)
            }
            for rule in bases.compactMap(\.options.retention) {
                if let column = columns.index(of: rule.column) { retention = (column, rule.period) }
            }
        }
    }

    private struct Replacement {
        let retention: (column: Int, period: Duration)?
        /// False if rows have a key, or if this seems to be an ordinary full refresh.
        let mayRewrite: Bool
        /// An insert up to this time may succeed a deleted row. It is the maximum once expiry can't explain a delete.
        var latestDeletedMicroseconds: Int64?
        var isRewrite: Bool = false
    }

    private var replacements: [RaftIndex: Replacement] = [:]
    /// The last entry that replaced all rows.
    private var lastIndex: RaftIndex
    private let hasKey: Bool

    init(after index: RaftIndex, hasKey: Bool) {
        lastIndex = index
        self.hasKey = hasKey
    }

    /// Notes the commits that replace all rows, among the rows of a journal.
    mutating func note(journal stored: ArrowRecordBatch, lineage: () -> Lineage) throws {
        let indexes = stored.columns[JournalColumns.index]
        for (operation, run) in try JournalColumns.runs(in: stored) where operation == .former {
            for row in run where indexes.uint64(at: row) > lastIndex {
                let index = indexes.uint64(at: row)
                let previous = exchange(&lastIndex, with: index)
                let origin = lineage()
                // A redefinition after this commit counts too, because it hides any earlier one.
                let isRedefined = origin.redefinitions?.contains { $0 > previous } ?? true
                replacements[index] = Replacement(
                    retention: origin.retention, mayRewrite: isRedefined && !hasKey)
            }
        }
    }

    /// Examines netted changes, in which a commit's deletes precede its inserts.
    mutating func note(net changes: RowChanges) {
        guard !replacements.isEmpty else { return }
        let indexes = changes.indexes
        for (row, operation) in changes.operations.enumerated() {
            let index = indexes.uint64(at: row)
            guard var commit = replacements[index], !commit.isRewrite else { continue }
            let time = commit.retention.flatMap {
                CommitTime(in: changes.rows.columns[$0.column], at: row)?.microseconds
            }
            if operation == .delete {
                var limit = Int64.max
                if let time, let period = commit.retention?.period,
                    let now = CommitTime(in: changes.times, at: row),
                    time < now.rewound(by: period).microseconds
                {
                    limit = time
                }
                commit.latestDeletedMicroseconds = max(
                    commit.latestDeletedMicroseconds ?? .min, limit)
            } else if operation == .insert, let limit = commit.latestDeletedMicroseconds {
                commit.isRewrite = commit.mayRewrite && time ?? .max <= limit
            }
            replacements[index] = commit
        }
    }

    /// What has been found and not yet forgotten.
    var findings: Findings {
        Findings(
            rewrites: replacements.filter(\.value.isRewrite).keys.sorted(),
            removals: replacements.filter { $0.value.latestDeletedMicroseconds == .max }.keys
                .sorted())
    }

    mutating func forget(through index: RaftIndex) {
        replacements = replacements.filter { $0.key > index }
    }
}
