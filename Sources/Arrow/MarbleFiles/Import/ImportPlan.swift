package import MarbleArrow

/// The files of one import, examined and checked: once a plan exists, every value is known to fit its column's
/// Arrow type.
package struct ImportPlan {
    /// The cluster's limit for one row.
    private static let rowByteCountMax = (60 << 20) - (16 << 10)
    private static let batchByteCountMax = 16 << 20

    /// One file, and how its rows become rows of the table.
    package struct File {
        /// The path as the user specified it.
        package let name: String
        /// The same for the same content, whatever the file's name and age.
        package fileprivate(set) var identity = ""
        /// The position before the first row of the file's first import.
        package fileprivate(set) var start = ImportPosition(sequence: 0)
        /// The columns of the batches, with the table's names and types.
        package let schema: ArrowSchema
        package fileprivate(set) var rowCount = 0
        /// The format, followed by what was guessed or skipped.
        package let notes: [String]
        fileprivate let examined: ExaminedFile
        fileprivate let plans: [ColumnPlan]

        /// Delivers all rows, in order.
        package func read(_ deliver: (ArrowRecordBatch) async throws -> Void) async throws {
            let count = examined.source.columns.count
            guard count > 0 else { return }
            // Each row repeats the values of the partition.
            let constantByteCount = examined.partition.reduce(1) {
                $0 + 16 + ($1.value?.utf8.count ?? 0)
            }
            let step = max(ImportPlan.batchByteCountMax / constantByteCount, 1)
            var rowCount = 0
            try await examined.source.read(as: Array(plans[..<count])) { arrays in
                let total = arrays.first?.length ?? 0
                for start in stride(from: 0, to: total, by: step) {
                    let length = min(step, total - start)
                    let constants = try zip(examined.partition, plans[count...]).map {
                        try constant($0.value, $1, length: length)
                    }
                    let columns = arrays.map { $0.slice(offset: start, length: length) } + constants
                    let batch = try ArrowRecordBatch(schema: schema, columns: columns)
                    for part in batch.parts(byteCountMax: ImportPlan.batchByteCountMax) {
                        rowCount += part.rowCount
                        if part.rowCount == 1 { try checkSize(of: part, row: rowCount) }
                        try await deliver(part)
                    }
                }
            }
        }

        private func checkSize(of batch: ArrowRecordBatch, row: Int) throws {
            // The buffers of each column are padded.
            guard batch.byteCount + 24 * batch.columns.count > ImportPlan.rowByteCountMax,
                let largest = zip(schema.fields, batch.columns).max(by: {
                    $0.1.byteCount < $1.1.byteCount
                })
            else { return }
            throw FileError(
                "\(name), row \(row): the row exceeds the limit of 60 MiB; shorten the value in "
                    + "column \(largest.0.name.quoted), or remove the row")
        }

        private func constant(_ text: String?, _ plan: ColumnPlan, length: Int) throws -> ArrowArray
        {
            let builder = ArrowColumnBuilder(plan.reader.type)
            do throws(ValueFlaw) {
                if let text, !text.isEmpty || plan.reader.holdsEmpty {
                    try plan.reader.append(Array(text.utf8), to: builder)
                } else {
                    try plan.appendNull(to: builder)
                }
            } catch {
                throw FileError("the folder of \(name): \(plan.message(error))")
            }
            return try builder.makeArray().take(rows: repeatElement(0, count: length))
        }
    }

    /// The columns of all files together, with the keys and a new table's rules as metadata.
    package let schema: ArrowSchema
    /// The columns of the primary key; empty if there is none.
    package let key: [String]
    package private(set) var files: [File] = []
    /// What was guessed about columns, or skipped in folders.
    package let notes: [String]
    /// By column name, the markers such as `NA` that are read as null, and how often each occurs.
    package let nullMarkers: [String: [(text: String, count: Int)]]
    /// The kinds of rules that the table has, but that are only checked while rows are written.
    package let uncheckedRules: [String]

    /// The columns of the table that need these types before the rows are written.
    package private(set) var widened: [ArrowField] = []

    /// Whether the import requests a partitioned table.
    package var isPartitioned: Bool { schema.metadata[ImportTable.partitionKeyMetadataKey] != nil }

    /// Reads all files completely.
    ///
    /// - Parameter progress: receives the name of each file before it is read.
    /// - Throws: `FileError` for the first defect.
    package init(
        paths: [String], options: ImportOptions, table: ImportTable?, readers: any TypedReaders,
        progress: (String) -> Void = { _ in }
    ) async throws {
        let options = options.adapted(to: table)
        let found = try ImportPaths(paths)
        var examined: [ExaminedFile] = []
        for entry in found.entries {
            progress(entry.path)
            let first = examined.first?.source.columns.map { ArrowField($0.name, .null) }
            examined.append(
                try await ExaminedFile(
                    InputFile(entry.path), partition: entry.partition, number: examined.count,
                    options: options,
                    known: table?.schema.fields ?? first ?? [], readers: readers))
        }
        guard options.csvText == nil || examined.contains(where: { $0.format.isText }) else {
            throw FileError("--csv applies to CSV files, and \(examined[0].file.name) is not one")
        }
        do {
            self = try await ImportPlan(examined, options, table, notes: found.notes, progress)
        } catch let error as FileError {
            guard let wider = try await table?.widening(for: examined, options: options) else {
                throw error
            }
            self = try await ImportPlan(
                examined, options, wider.table, notes: found.notes, progress)
            widened = wider.changed
        }
    }

    private init(
        _ examined: [ExaminedFile], _ options: ImportOptions, _ table: ImportTable?,
        notes pathNotes: [String],
        _ progress: (String) -> Void
    ) async throws {
        let columns = try TableColumns(examined, options: options, table: table)
        (schema, key, notes) = (columns.schema, columns.key, pathNotes + columns.notes)
        nullMarkers = columns.nullMarkers.mapValues(\.occurrences)
        uncheckedRules = columns.rules.enforcedSubjects
        var copies: [UInt64: [InputFile]] = [:]
        for (source, mapping) in zip(examined, columns.mappings) {
            var file = File(
                name: source.file.name,
                schema: ArrowSchema(mapping.plans.map(\.field), metadata: mapping.metadata),
                notes: [source.source.summary] + source.notes + mapping.notes, examined: source,
                plans: mapping.plans)
            if mapping.isProven, !source.source.hasLongRows, let rowCount = source.source.rowCount {
                file.rowCount = rowCount
            } else {
                progress(file.name)
                var rowCount = 0
                try await file.read { rowCount += $0.rowCount }
                file.rowCount = rowCount
            }
            // Distinct files of one command all count, even if their content is the same.
            let earlier = copies[source.hash, default: []]
            let copy = earlier.firstIndex(where: source.file.isSame) ?? earlier.count
            if copy == earlier.count { copies[source.hash, default: []].append(source.file) }
            file.identity = "\(String(source.hash, radix: 16)) \(copy)"
            guard
                let start = ImportPosition(
                    interpretation: options.interpretation, rowCount: file.rowCount)
            else {
                throw FileError(
                    "\(file.name) has more than \(ImportPosition.rowCountMax) rows; split it")
            }
            file.start = start
            files.append(file)
        }
    }
}
