import MarbleArrow
import MarbleRaft

/// Finds the commits that may have given new values to existing rows, while they replaced all rows of a table or view without a key.
/// Such a row arrives as a delete and an insert, so a sink that ignores deletes would append it again.
struct RewriteDetector {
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
        /// An insert up to this time may succeed a deleted row. It is the maximum once expiry can't explain a delete.
        var latestDeletedMicroseconds: Int64?
        var isRewrite: Bool = false
    }

    private var replacements: [RaftIndex: Replacement] = [:]
    /// The last entry that replaced all rows.
    private var lastIndex: RaftIndex

    init(after index: RaftIndex) { lastIndex = index }

    /// Notes the commits that replace all rows, among the rows of a journal.
    mutating func note(journal stored: ArrowRecordBatch, lineage: () -> Lineage) throws {
        let indexes = stored.columns[JournalColumns.index]
        for (operation, run) in try JournalColumns.runs(in: stored) where operation == .former {
            for row in run where indexes.uint64(at: row) > lastIndex {
                let index = indexes.uint64(at: row)
                let previous = exchange(&lastIndex, with: index)
                let origin = lineage()
                // A redefinition after this commit counts too, because it hides any earlier one.
                if origin.redefinitions?.contains(where: { $0 > previous }) != false {
                    replacements[index] = Replacement(retention: origin.retention)
                }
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
                Self.microseconds(in: changes.rows.columns[$0.column], at: row)
            }
            if operation == .delete {
                var limit = Int64.max
                if let time, let period = commit.retention?.period,
                    let now = Self.microseconds(in: changes.times, at: row),
                    time < CommitTime(microseconds: now).rewound(by: period).microseconds
                {
                    limit = time
                }
                commit.latestDeletedMicroseconds = max(
                    commit.latestDeletedMicroseconds ?? .min, limit)
            } else if operation == .insert, let limit = commit.latestDeletedMicroseconds {
                commit.isRewrite = time ?? .max <= limit
            }
            replacements[index] = commit
        }
    }

    /// The rewrites that have been found and not yet forgotten.
    var rewrites: [RaftIndex] { replacements.filter(\.value.isRewrite).keys.sorted() }

    mutating func forget(through index: RaftIndex) {
        replacements = replacements.filter { $0.key > index }
    }

    private static func microseconds(in column: ArrowArray, at row: Int) -> Int64? {
        guard case .int(let value) = column.value(at: row) else { return nil }
        let factor: Int64
        switch column.type {
        case .date32: factor = 86_400_000_000
        case .timestamp(.second, _): factor = 1_000_000
        case .date64, .timestamp(.millisecond, _): factor = 1000
        case .timestamp(.microsecond, _): factor = 1
        case .timestamp(.nanosecond, _): return value / 1000
        default: return nil
        }
        let product = value.multipliedReportingOverflow(by: factor)
        return product.overflow ? nil : product.partialValue
    }
}
