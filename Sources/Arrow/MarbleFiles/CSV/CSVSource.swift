internal import MarbleArrow

/// A CSV file that has been examined completely.
struct CSVSource: RowSource {
    /// What one chunk, or the whole file, contains.
    private struct Survey: Sendable {
        var profiles: [ColumnProfile]
        var rowCount = 0
        var emptyRowCount = 0
        var hasLongRows = false
    }

    private static let headByteCount = 1 << 18
    private static let paddedFieldCountMax = 16 << 20

    private(set) var columns: [SourceColumn] = []
    private(set) var notes: [String] = []
    private(set) var rowCount: Int?
    private(set) var hasLongRows = false
    private let text: TextFile
    private let rows: CSVRows
    /// The position of each of `columns` in a row.
    private var positions: [Int] = []

    var summary: String { "CSV, \(text.encoding.name), \(rows.layout.summary)" }

    /// - Parameter number: of the file within the command.
    init(
        _ text: TextFile, number: Int, delimiter: UInt8, options: CSVOptions, table: [ArrowField]
    ) async throws {
        self.text = text
        let layout = try Self.layout(text, delimiter: delimiter, options: options, table: table)
        try ReadingResources.reserve(layout.names.count, times: ReadingResources.profileByteCount)
        let rows = CSVRows(layout, options)
        self.rows = rows
        let empty = Survey(profiles: layout.names.map { _ in ColumnProfile() })
        var whole = empty
        try await process { chunk in
            var survey = empty
            survey.hasLongRows = chunk.hasLongRecord
            try rows.forEachBlock(of: chunk.bytes, at: chunk.offset) { block in
                try rows.checkQuotes(block)
                survey.rowCount += block.rows.count
                survey.emptyRowCount += block.emptyRowCount
                for column in survey.profiles.indices {
                    Self.add(column, of: block, rows, file: number, to: &survey.profiles[column])
                }
            }
            return survey
        } deliver: { survey in
            whole.rowCount += survey.rowCount
            whole.hasLongRows = whole.hasLongRows || survey.hasLongRows
            whole.emptyRowCount += survey.emptyRowCount
            for column in survey.profiles.indices {
                whole.profiles[column].merge(survey.profiles[column])
            }
        }
        try describe(whole)
    }

    private static func layout(
        _ text: TextFile, delimiter: UInt8, options: CSVOptions, table: [ArrowField]
    ) throws -> CSVLayout {
        var byteCount = headByteCount
        while true {
            let (head, start) = try text.head(byteCount: byteCount)
            let isEnd = head.count < byteCount
            let lineCount = head.count { $0 == 0x0A || $0 == 0x0D }
            // Long rows, or many lines to skip.
            let isEnough = lineCount / 2 - 10 > options.skippedLineCount ?? 0
            guard isEnd || isEnough || byteCount >= TextFile.recordByteCountMax / 4 else {
                byteCount *= 4
                continue
            }
            // The detection lists the fields of the head, in which any byte can be a delimiter.
            try ReadingResources.reserve(head.count { !$0.isLetter && !$0.isDigit }, times: 32)
            return try text.locating {
                try head.withUnsafeBytes {
                    try CSVLayout(
                        $0, from: start, isEnd: isEnd, preferred: delimiter, options: options,
                        table: table)
                }
            }
        }
    }

    private static func add(
        _ column: Int, of block: CSVRows.Block, _ rows: CSVRows, file: Int,
        to profile: inout ColumnProfile
    ) {
        let patterns = rows.options.values.datePatterns
        rows.forEachField(column, of: block, nulls: rows.nulls, unescapes: profile.isOpen) {
            field, offset in
            guard let bytes = field?.withoutBlanks, !bytes.isEmpty else { return }
            profile.add(bytes, at: Place(file: file, offset: offset), datePatterns: patterns)
        }
    }

    private mutating func describe(_ survey: Survey) throws {
        let (layout, options) = (rows.layout, rows.options)
        let fields = layout.names.map { ArrowField($0, .null) }
        var types = Dictionary(uniqueKeysWithValues: zip(0..., options.positionalTypes))
        for name in Array(options.types.keys) + options.notNullColumns {
            guard let position = fields.position(matching: name) else {
                throw FileError(
                    "\(text.name) has no column \(name.quoted), which \(Wording.option("csv")) names; correct the name"
                )
            }
            if let type = options.types[name] { types[position] = type }
        }
        guard options.positionalTypes.count <= fields.count else {
            throw FileError(
                "\(text.name) has \(fields.count.counting("column")); \(Wording.option("csv")) has more types; remove the extra ones"
            )
        }
        (rowCount, hasLongRows) = (survey.rowCount, survey.hasLongRows)
        notes = layout.notes
        positions = fields.indices.filter {
            !layout.unnamed.contains($0) || survey.profiles[$0].valueCount > 0
        }
        if case let count = fields.count - positions.count, count > 0 {
            notes.append("skipped \(count.counting("column")) with neither a name nor values")
        }
        if survey.emptyRowCount > 0 {
            let count = survey.emptyRowCount.counting("empty row")
            notes.append(
                options.skipsEmptyRows
                    ? "skipped \(count)"
                    : "read \(count) as null; \(Wording.csv("skip_empty_rows=true")) skips empty rows"
            )
        }
        columns = positions.map { position in
            let profile = ValueProfile()
            profile.scalars = survey.profiles[position]
            profile.isCommaSeparated = layout.scanner.separator == 0x2C && fields.count > 1
            if options.detectsNulls(in: layout.names[position]) {
                profile.nulls = profile.scalars.markers
            }
            return SourceColumn(
                name: layout.names[position], content: .text(profile),
                cast: types[position] ?? (options.isAllText ? .utf8 : nil),
                hasNulls: profile.scalars.valueCount < survey.rowCount)
        }
    }

    func place(of offset: Int) -> String { text.place(of: offset) }

    func read(as plans: [ColumnPlan], deliver: ([ArrowArray]) async throws -> Void) async throws {
        let (rows, positions) = (rows, positions)
        let notNull = Set(rows.options.notNullColumns.map { $0.lowercased() })
        let nulls = positions.map { position in
            let isNotNull = notNull.contains(rows.layout.names[position].lowercased())
            return isNotNull ? CSVRows.Nulls(includesEmpty: false) : rows.nulls
        }
        try await process { chunk in
            var buffers: [ColumnBuffer] = []
            try rows.forEachBlock(of: chunk.bytes, at: chunk.offset) { block in
                if buffers.isEmpty {
                    // Sizing the buffers by the first block avoids most reallocation.
                    let byteCount = max(block.values.last?.start ?? 0, 1)
                    let estimate = block.rows.count * (chunk.bytes.count / byteCount + 2)
                    let count = min(estimate, chunk.bytes.count / plans.count)
                    buffers = plans.map { ColumnBuffer($0.reader, expectedCount: count) }
                }
                for (column, position) in positions.enumerated() {
                    try Self.append(
                        position, of: block, rows, nulls[column], plans[column], &buffers[column])
                }
            }
            return try buffers.map { try $0.makeArray() }
        } deliver: { arrays in
            try await deliver(arrays)
        }
    }

    private static func append(
        _ column: Int, of block: CSVRows.Block, _ rows: CSVRows, _ nulls: CSVRows.Nulls,
        _ plan: ColumnPlan, _ buffer: inout ColumnBuffer
    ) throws {
        let (reader, holdsEmpty, isRequired) = (
            plan.reader, plan.reader.holdsEmpty, plan.isRequired
        )
        let hasMarkers: Bool = plan.hasNullMarkers
        try rows.forEachField(column, of: block, nulls: nulls) { field, offset in
            do throws(ValueFlaw) {
                if let field, holdsEmpty || !field.withoutBlanks.isEmpty,
                    !hasMarkers || !NullMarkers.contains(field.withoutBlanks)
                {
                    try buffer.append(field, reader)
                } else {
                    guard !isRequired else { throw plan.nullFlaw }
                    buffer.appendNull()
                }
            } catch {
                throw TextFlaw(offset: offset, message: plan.message(error, isCSV: true))
            }
        }
    }

    private func process<Result: Sendable>(
        transform: @escaping @Sendable (TextFile.Chunk) throws -> Result,
        deliver: (Result) async throws -> Void
    ) async throws {
        let layout = rows.layout
        // A short row takes memory for all columns once it is padded.
        let chunkByteCount =
            rows.options.padsWithNulls
            ? min(Self.paddedFieldCountMax / layout.names.count, TextFile.chunkByteCount)
            : TextFile.chunkByteCount
        do {
            try await text.process(
                from: layout.dataStart, chunkByteCount: chunkByteCount,
                recordsEnd: { bytes, offset, isEnd in
                    do throws(CSVScanner.Flaw) {
                        return isEnd ? bytes.count : try layout.scanner.wholeRowsEnd(bytes)
                    } catch {
                        throw TextFlaw(offset: offset + error.position, message: error.message)
                    }
                }, transform: transform, deliver: deliver)
        } catch let flaw as FieldCountFlaw {
            let line = text.line(of: flaw.offset)
            let others =
                text.line(of: layout.tableStart) > 1
                ? "the rows above it have"
                : line == 2 ? "the first line has" : "the first \(line - 1) lines have"
            throw FileError(
                "\(text.name), line \(line): the row has \(flaw.count.counting("field")), but "
                    + "\(others) \(layout.names.count); \(flaw.remedy)"
                    + (line > 2 ? ". If another table begins here, split \(Wording.input)" : ""))
        }
    }
}
