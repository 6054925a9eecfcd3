internal import MarbleArrow

/// Decides which rows a repeated copy omits, because the target has had them and they have expired. A sink would deliver them again.
///
/// A row that is due to expire stays if the target still has it, or if it was inserted after the table was last followed.
struct ExpiredRowFilter {
    let target: TargetTable
    let cutoff: RetentionCutoff
    /// It differs from `cutoff` if that belongs to an earlier, shorter retention.
    let currentCutoff: RetentionCutoff?
    private(set) var omittedCount: Int = 0
    /// Whether a due row stayed only because its time is after the interruption. The target may have had it nevertheless.
    private(set) var hasPresumedNewRows: Bool = false
    /// Whether the stream has shown all inserts since the table was last followed.
    private var knowsInserts: Bool
    /// Whether the stream has shown all changes of the rows' times. Otherwise, an expired row may no longer be due.
    let knowsTimes: Bool
    /// The OIDs of the new partitions whose rows the stream lacks, unless they are known to be empty.
    var attachments: [UInt32]

    private let oid: UInt32
    /// Without the inserts, a row counts as new unless its time is before the interruption.
    private let interruption: RetentionCutoff?
    /// For each list of columns that identifies due rows, how many rows with each hash stay.
    private var kept: [(columns: [String], counts: [Int: Int])] = []
    /// The target's columns that identify an inserted row, and their places in the stream's rows.
    private var layout: [(position: Int, place: Int)] = []
    /// The rows that aren't decoded yet. An update also has the row with its earlier `storedColumns`.
    private var inserted: [(row: [Cell], origin: [Cell]?)] = []
    /// The hashes of the `storedColumns` that the stream has introduced.
    private var introduced: Set<Int> = []
    /// By the same hash, the updated rows that haven't been found in the stream or the target, with their entries in `kept`.
    private var unknownOrigins: [Int: [(group: Int, hash: Int)]] = [:]
    /// Whether the stream has updated a row that may have expired.
    private(set) var hasExpiredUpdates: Bool = false

    private static let insertedCountMax: Int = 1024

    /// - Parameter start: where the stream begins; nil if there is none.
    init(
        _ target: TargetTable, of table: PublishedTable, cutoff: RetentionCutoff,
        currentCutoff: RetentionCutoff?,
        after stop: TableRecord.Interruption, streamingFrom start: LSN?
    ) {
        self.target = target.reading(TableShape(table))
        self.cutoff = cutoff
        self.currentCutoff = currentCutoff
        oid = stop.oid
        interruption = RetentionCutoff(
            of: target, column: cutoff.column, microseconds: stop.microseconds)
        knowsInserts =
            stop.lsn == start && stop.oid == table.oid
            && stop.shape.membership == TableShape(table).membership
        knowsTimes = knowsInserts && stop.shape.preservesValues(of: cutoff.column, in: table)
        attachments = stop.shape.newAttachments(of: table)
    }

    /// The columns that identify a stored row. Without a key, the time suffices, because rows with one time expire together.
    var storedColumns: [String] {
        target.key.isEmpty ? [cutoff.column] : target.key.map { target.fields[$0].name }
    }

    /// Keeps the due rows that the target has.
    mutating func keep(stored rows: ArrowRecordBatch) { keep(rows, by: storedColumns) }

    /// Keeps the due rows that the stream inserts or updates. The messages must precede the copied rows.
    mutating func note(_ message: ReplicationMessage) {
        switch message {
        case .relation(oid, let columns):
            keepInserted()
            layout = columns.enumerated().compactMap { place, column in
                guard target.key.isEmpty || requiredColumns.contains(column.name) else {
                    return nil
                }
                return target.position(of: column.name).map { ($0, place) }
            }
        case .insert(oid, let cells): note(written: cells)
        case .update(oid, let old, let new):
            note(
                written: zip(new, old ?? new).map { $0 == .unchanged ? $1 : $0 },
                replacing: old ?? new)
        default: break
        }
    }

    /// Ends the stream, and returns whether `find` must receive all rows of the target.
    mutating func endStream() -> Bool {
        keepInserted()
        introduced = []
        return !unknownOrigins.isEmpty
    }

    /// Notes the updated rows that the target still has.
    mutating func find(stored rows: ArrowRecordBatch) {
        for hash in Self.hashes(of: rows, by: storedColumns) { unknownOrigins[hash] = nil }
    }

    /// Follows `find`. The other updated rows had expired, so their updates don't keep them.
    mutating func omitExpiredUpdates() {
        for entries in exchange(&unknownOrigins, with: [:]).values {
            hasExpiredUpdates = true
            for entry in entries { kept[entry.group].counts[entry.hash]? -= 1 }
        }
    }

    /// Returns the copied rows that stay.
    mutating func filter(_ rows: ArrowRecordBatch) throws -> ArrowRecordBatch {
        var isOmitted = cutoff.selection(of: rows)
        for group in kept.indices.reversed() {
            let columns = kept[group].columns.compactMap { rows.column($0) }
            for row in isOmitted.indices where isOmitted[row] {
                let hash = RowHash.of(row, in: columns)
                guard let count = kept[group].counts[hash], count > 0 else { continue }
                kept[group].counts[hash] = target.key.isEmpty ? count - 1 : 0
                isOmitted[row] = false
            }
        }
        if !knowsInserts, let interruption {
            let isMissing = isOmitted
            isOmitted = zip(isMissing, interruption.selection(of: rows)).map { $0 && $1 }
            if isOmitted != isMissing { hasPresumedNewRows = true }
        }
        omittedCount += isOmitted.count { $0 }
        return try rows.filter { !isOmitted[$0] }
    }

    /// Whether all omitted rows are known to have expired, after the copy. A row that should stay and wasn't found may have been
    /// deleted, or a migration may have changed the values that identify it.
    var isExact: Bool {
        knowsInserts && attachments.isEmpty
            && kept.allSatisfy { $0.counts.values.allSatisfy { $0 == 0 } }
    }

    private mutating func note(written cells: [Cell], replacing old: [Cell]? = nil) {
        let row = layout.map { cells.indices.contains($0.place) ? cells[$0.place] : .unchanged }
        guard !row.contains(.unchanged) else { return knowsInserts = false }
        let origin = old.map { [names = storedColumns] old in
            zip(layout, row).map { column, cell in
                names.contains(target.fields[column.position].name)
                    && old[column.place] != .unchanged ? old[column.place] : cell
            }
        }
        inserted.append((row, origin))
        if inserted.count >= Self.insertedCountMax { keepInserted() }
    }

    private var requiredColumns: [String] { storedColumns + [cutoff.column] }

    private mutating func keepInserted() {
        let cells = exchange(&inserted, with: [])
        guard !cells.isEmpty else { return }
        let names = layout.map { target.fields[$0.position].name }
        guard requiredColumns.allSatisfy(names.contains) else { return knowsInserts = false }
        do {
            let rows = try decode(cells.map(\.row))
            let isDue = cutoff.selection(of: rows)
            try keep(rows.filter { isDue[$0] }, by: target.key.isEmpty ? names : storedColumns)
            try trace(
                rows, to: decode(cells.map { $0.origin ?? $0.row }),
                isUpdate: cells.map { $0.origin != nil })
        } catch {
            // A later migration has given a column a type that its earlier values don't fit.
            knowsInserts = false
        }
    }

    /// Notes from which rows the updates among some rows began. `keep` must just have received the due rows.
    private mutating func trace(
        _ rows: ArrowRecordBatch, to origins: ArrowRecordBatch, isUpdate: [Bool]
    ) {
        let new = Self.hashes(of: rows, by: storedColumns)
        let old = Self.hashes(of: origins, by: storedColumns)
        let keptHashes = Self.hashes(of: rows, by: kept.last?.columns ?? [])
        let isDue = currentCutoff?.selection(of: rows) ?? isUpdate.map { _ in false }
        let wasDue = cutoff.selection(of: origins)
        for row in new.indices {
            if isUpdate[row], !introduced.contains(old[row]) {
                unknownOrigins[old[row], default: []] +=
                    isDue[row] ? [(kept.count - 1, keptHashes[row])] : []
            }
            // Without a key, a late row with the same time can pass for the expired one.
            if isUpdate[row], target.key.isEmpty, wasDue[row] { hasExpiredUpdates = true }
            if !isUpdate[row] || new[row] != old[row] { introduced.insert(new[row]) }
        }
    }

    private func decode(_ rows: [[Cell]]) throws -> ArrowRecordBatch {
        let decoder = RowDecoder(target, columns: layout.map(\.position))
        for row in rows { try decoder.append(row) }
        return try decoder.batch()
    }

    private static func hashes(of rows: ArrowRecordBatch, by names: [String]) -> [Int] {
        let columns = names.compactMap { rows.column($0) }
        return (0..<rows.rowCount).map { RowHash.of($0, in: columns) }
    }

    private mutating func keep(_ rows: ArrowRecordBatch, by names: [String]) {
        guard rows.rowCount > 0 else { return }
        if kept.last?.columns != names { kept.append((names, [:])) }
        for hash in Self.hashes(of: rows, by: names) {
            kept[kept.count - 1].counts[hash, default: 0] += 1
        }
    }
}
