package import MarbleArrow
import Synchronization

/// The versions of a table's columns. Chunks, files and batches keep the version that they were written with, and are mapped to
/// the current one when they are read.
///
/// Columns are traced by position through each change, never by name, so a dropped column can't reappear as a later one.
///
/// A run's ID determines its version: a change at a log index raises the table's run IDs to `index << 16`. Between two entries a
/// table creates far fewer runs than that.
package final class ColumnHistory: Sendable {
    /// The current columns.
    package let schema: ArrowSchema
    package let keyColumns: [Int]
    /// Oldest first. Version `n` is the result of the first `n` changes.
    package let changes: [ColumnChange]
    private let nullFills: [ArrowType: ColumnFill]
    /// The first version that has no column that was dropped later.
    private let firstWithoutDrops: Int
    private let versions = Mutex<[Int: ColumnVersion]>([:])

    /// Every so many versions on the way to an old one are kept, so that the next search needn't begin at the newest.
    private static let checkpointDistance: Int = 32

    /// The columns of a table that haven't changed.
    package convenience init(schema: ArrowSchema, keyColumns: [Int]) {
        self.init(schema: schema, keyColumns: keyColumns, changes: [], nullFills: [:])
    }

    private init(
        schema: ArrowSchema, keyColumns: [Int], changes: [ColumnChange],
        nullFills: [ArrowType: ColumnFill]
    ) {
        self.schema = schema
        self.keyColumns = keyColumns
        self.changes = changes
        self.nullFills = nullFills
        firstWithoutDrops = changes.lastIndex(where: \.dropsColumns).map { $0 + 1 } ?? 0
    }

    /// The history after another change.
    ///
    /// - Parameters:
    ///   - sources: for each column of `next`, its current position; nil for an added column.
    ///   - defaults: by position in `next`, one value for the existing rows of an added column, unless that is null.
    /// - Throws: `invalidArgument` if the arguments contradict each other or lose a key column; `unsupportedType` if a column
    ///   can't be added without rewriting the rows.
    package func changed(
        to next: ArrowSchema, sources: [Int?], defaults: [Int: ArrowArray], at index: UInt64
    ) throws(ArrowError) -> ColumnHistory {
        let kept: [Int] = sources.compactMap(\.self)
        let keys: [Int] = keyColumns.compactMap { sources.firstIndex(of: $0) }
        guard !sources.isEmpty, sources.count == next.fields.count, keys.count == keyColumns.count,
            kept.allSatisfy(schema.fields.indices.contains), Set(kept).count == kept.count
        else { throw ArrowError(.invalidArgument, "the new columns don't match the table's") }
        var change = ColumnChange(at: index, from: schema, to: next, sources: sources)
        var nullFills: [ArrowType: ColumnFill] = nullFills
        for (position, field) in next.fields.enumerated() {
            if let source = sources[position],
                schema.fields[source].type != .null || field.type == .null
            {
                continue
            }
            if let value = defaults[position], value.length == 1, !value.isNull(0),
                field.type.matches(value.type)
            {
                change.fills[position] = try ColumnFill(value, for: field)
            } else if defaults[position] == nil, field.nullable {
                if nullFills[field.type] == nil {
                    nullFills[field.type] = try ColumnFill(nil, for: field)
                }
                change.fills[position] = nullFills[field.type]
            } else {
                throw ArrowError(
                    .invalidArgument, "column \"\(field.name)\" has no value for the existing rows")
            }
        }
        return ColumnHistory(
            schema: next, keyColumns: keys, changes: changes + [change], nullFills: nullFills)
    }

    /// The same columns in a schema with other metadata.
    package func with(metadata: ArrowMetadata) -> ColumnHistory {
        guard metadata != schema.metadata else { return self }
        return ColumnHistory(
            schema: ArrowSchema(schema.fields, metadata: metadata), keyColumns: keyColumns,
            changes: changes, nullFills: nullFills)
    }

    // MARK: Versions

    package var currentVersion: Int { changes.count }

    /// The version that was current after a log entry.
    package func version(at index: UInt64) -> Int {
        var (low, high): (Int, Int) = (0, changes.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if changes[middle].index <= index { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// The version in which a run's files are written.
    package func version(ofRun runID: UInt64) -> Int { version(at: runID >> 16) }

    /// The runs of the current version have higher IDs.
    var runIDFloor: UInt64 { changes.last.map { $0.index << 16 } ?? 0 }

    func hasDroppedColumns(inRun runID: UInt64) -> Bool {
        version(ofRun: runID) < firstWithoutDrops
    }

    /// The columns of a version, and where the current ones are among them.
    package subscript(version: Int) -> ColumnVersion {
        versions.withLock { versions in
            if let known = versions[version] { return known }
            var number: Int =
                (version..<currentVersion).first { versions[$0] != nil } ?? currentVersion
            var columns: ColumnVersion =
                versions[number] ?? ColumnVersion(current: schema, keyColumns: keyColumns)
            while number > version {
                number -= 1
                columns = columns.before(changes[number])
                if number.isMultiple(of: Self.checkpointDistance) { versions[number] = columns }
            }
            versions[version] = columns
            return columns
        }
    }

    /// The history as it was in a version.
    package func through(_ version: Int) -> ColumnHistory {
        guard version < currentVersion else { return self }
        return ColumnHistory(
            schema: self[version].schema, keyColumns: self[version].keyColumns,
            changes: Array(changes[..<version]), nullFills: nullFills)
    }

    // MARK: Chunks

    /// The chunks of a run's files, with the current columns.
    func adapt(_ chunks: [RowChunk], ofRun runID: UInt64) -> [RowChunk] {
        let map = ColumnMap(self, from: version(ofRun: runID))
        return chunks.map { $0.mapped(by: map) }
    }

    /// The chunks of a store with an earlier history, with the current columns.
    func adapt(_ capture: TableCapture, from earlier: ColumnHistory?) -> TableCapture {
        var adapted: TableCapture = capture
        adapted.chunks = capture.chunks.map { chunk in
            chunk?.mapped(
                by: ColumnMap(
                    self, from: chunk?.rows.columnMap?.version ?? earlier?.currentVersion ?? 0))
        }
        return adapted
    }
}

extension StoreConfiguration {
    /// The chunks of a run's files, with the table's current columns.
    func adapt(_ chunks: [RowChunk], ofRun runID: UInt64) -> [RowChunk] {
        columns?.adapt(chunks, ofRun: runID) ?? chunks
    }

    /// Whether rewriting a run would free the values of dropped columns.
    func hasDroppedColumns(inRun runID: UInt64) -> Bool {
        columns?.hasDroppedColumns(inRun: runID) ?? false
    }
}

extension RunJob.Target {
    /// The target of a run that was decided on before the last changes of columns.
    func ofRun(_ runID: UInt64) -> RunJob.Target {
        guard let history = columns.map({ $0.through($0.version(ofRun: runID)) }) else {
            return self
        }
        var target: RunJob.Target = self
        (target.columns, target.schema) = (history, history.schema)
        target.keyColumns = history.keyColumns
        return target
    }
}
