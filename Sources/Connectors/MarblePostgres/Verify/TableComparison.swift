internal import MarbleArrow

/// Compares a target with an upstream snapshot, given the changes between their positions. Rows are reduced to sums of hashes,
/// so their order doesn't matter, and only the changed keys need memory.
struct TableComparison {
    private struct Sums {
        var rowCount: Int = 0
        var rows: Int = 0
        var keys: Int = 0
        var columns: [String: Int] = [:]
    }

    let target: TargetTable
    /// Whether the snapshot lacks the changes. Otherwise the target lacks them.
    private let isTargetAhead: Bool
    /// Both sides omit the rows that may have expired.
    private let cutoff: RetentionCutoff?
    /// Whether the changes replace all rows of the side that lacks them.
    private var isTruncated: Bool = false
    /// The hashes of the keys whose rows the changes replace.
    private var changedKeys: Set<Int> = []
    /// If the target is ahead, what it must have for a changed key: one row or none. Both sides omit the other changed keys.
    private var expected: [Int: [[Cell]]] = [:]
    /// The side that lacks the changes, together with those changes.
    private var earlier: Sums = Sums()
    private var later: Sums = Sums()
    /// The rows of the side that has the changes, including those of omitted keys.
    private var laterRowCount: Int = 0
    private var expiredCount: Int = 0
    /// The target's rows that take part in the comparison.
    private(set) var comparedCount: Int = 0
    /// Whether either side has had any row.
    private(set) var hasRows: Bool = false

    init(_ target: TargetTable, isTargetAhead: Bool, cutoff: RetentionCutoff?) {
        self.target = target
        self.isTargetAhead = isTargetAhead
        self.cutoff = cutoff
    }

    /// All changes must precede the rows of either side.
    mutating func apply(_ net: TableChanges.Net) throws {
        if net.isTruncated {
            isTruncated = true
            earlier = Sums()
            changedKeys = []
            expected = [:]
        }
        guard !target.key.isEmpty else {
            earlier = try adding(live(batch(net.removed)), to: earlier, sign: -1)
            earlier = try adding(live(batch(net.written.map(\.cells))), to: earlier)
            return
        }
        let removed = try keys(of: batch(net.removed, columns: target.key))
        let written = try keys(
            of: batch(
                net.written.map { row in target.key.map { row.cells[$0] } }, columns: target.key))
        changedKeys.formUnion(removed + written)
        guard isTargetAhead else { return }
        for key in removed { expected[key] = [] }
        for (key, row) in zip(written, net.written) {
            expected[key] = row.base == nil ? [row.cells] : nil
        }
    }

    mutating func add(stored rows: ArrowRecordBatch) throws {
        comparedCount += try add(live(rows), isLater: isTargetAhead)
        hasRows = hasRows || rows.rowCount > 0
    }

    mutating func add(upstream rows: ArrowRecordBatch) throws {
        let remaining = try live(rows)
        _ = try add(remaining, isLater: !isTargetAhead)
        expiredCount += rows.rowCount - remaining.rowCount
        hasRows = hasRows || rows.rowCount > 0
    }

    /// Follows the rows of both sides.
    mutating func finish() throws {
        let rows = exchange(&expected, with: [:]).values.flatMap { $0 }
        earlier = try adding(live(batch(rows)), to: earlier)
    }

    var differs: Bool { (earlier.rowCount, earlier.rows) != (later.rowCount, later.rows) }
    /// Whether the table should have rows, but all of them have pending changes.
    var isInconclusive: Bool { !differs && comparedCount == 0 && laterRowCount > 0 }
    var isEqual: Bool { !differs && !isInconclusive }

    var summary: String {
        guard !isInconclusive else {
            return "not compared, because all its \(laterRowCount) rows have pending changes"
        }
        guard differs else {
            let pending = laterRowCount - comparedCount
            return "equal, \(comparedCount) rows"
                + (pending <= 0
                    ? "" : "; \(pending) more have pending changes, and were not compared")
                + (expiredCount == 0
                    ? "" : "; \(expiredCount) more are beyond the retention, and were not compared")
        }
        guard earlier.rowCount == later.rowCount else {
            let other = laterRowCount - later.rowCount + earlier.rowCount
            return
                "differs: \(isTargetAhead ? other : laterRowCount) rows in PostgreSQL, and \(isTargetAhead ? laterRowCount : other) in MarbleDB"
        }
        guard earlier.keys == later.keys else { return "differs in its keys" }
        let names = target.fields.map(\.name).filter { earlier.columns[$0] != later.columns[$0] }
        return "differs in "
            + (names.isEmpty
                ? "its rows" : "the values of " + names.map(\.identifier).joined(separator: ", "))
    }

    /// Returns how many of the rows take part.
    private mutating func add(_ rows: ArrowRecordBatch, isLater: Bool) throws -> Int {
        guard isLater || !isTruncated else { return 0 }
        var kept = rows
        if !changedKeys.isEmpty {
            let keys = keys(of: rows)
            kept = try rows.filter {
                !changedKeys.contains(keys[$0]) || isLater && expected[keys[$0]] != nil
            }
        }
        if isLater {
            later = adding(kept, to: later)
            laterRowCount += rows.rowCount
        } else {
            earlier = adding(kept, to: earlier)
        }
        return kept.rowCount
    }

    private func batch(_ rows: [[Cell]], columns: [Int]? = nil) throws -> ArrowRecordBatch {
        let decoder = RowDecoder(target, columns: columns ?? Array(target.fields.indices))
        for row in rows { try decoder.append(row) }
        return try decoder.batch()
    }

    private func live(_ rows: ArrowRecordBatch) throws -> ArrowRecordBatch {
        guard let isDue = cutoff?.selection(of: rows) else { return rows }
        return try rows.filter { !isDue[$0] }
    }

    private func keys(of rows: ArrowRecordBatch) -> [Int] {
        let columns = target.key.compactMap { rows.column(target.fields[$0].name) }
        return (0..<rows.rowCount).map { RowHash.of($0, in: columns) }
    }

    private func adding(_ rows: ArrowRecordBatch, to sums: Sums, sign: Int = 1) -> Sums {
        var sums = sums
        let keys = keys(of: rows)
        var hashes = keys
        sums.keys &+= sign &* hashes.reduce(0, &+)
        for field in target.fields {
            guard let column = rows.column(field.name) else { continue }
            let values = keys.enumerated().map { RowHash.of(column.value(at: $0), after: $1) }
            sums.columns[field.name, default: 0] &+= sign &* values.reduce(0, &+)
            hashes = zip(hashes, values).map { RowHash.of(.int(Int64($1)), after: $0) }
        }
        sums.rowCount += sign * rows.rowCount
        sums.rows &+= sign &* hashes.reduce(0, &+)
        return sums
    }
}
