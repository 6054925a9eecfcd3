internal import MarbleArrow

/// Decides which rows of a sample are the title, the header and the data. It does no I/O.
struct CSVHeaderFinder {
    /// A header is sought among this many rows.
    private static let titleRowCountMax = 50
    /// A detected header has at most this many rows.
    private static let headerRowCountMax = 4

    let sample: CSVSample
    let options: CSVOptions
    let table: [ArrowField]

    init(_ sample: CSVSample, _ options: CSVOptions, _ table: [ArrowField]) {
        (self.sample, self.options, self.table) = (sample, options, table)
    }

    /// Whether most fields of a row name columns of the table.
    static func names(_ row: CSVSample.Row, match table: [ArrowField]) -> Bool {
        let known = Set(table.map { $0.name.trimmed.lowercased() })
        let count = row.fields.count { known.contains($0.text.trimmed.lowercased()) }
        return count * 2 > row.filledCount
    }

    /// The rows of the header. If there is none, an empty range at the first row of data.
    ///
    /// - Parameter lineCount: returns the number of lines before an offset.
    func find(lineCount: (Int) -> Int) throws -> Range<Int> {
        let rows = sample.rows
        guard let first = rows.firstIndex(where: { $0.filledCount > 0 }) else {
            throw sample.flaw.map(TextFlaw.init)
                ?? TextFlaw(offset: 0, message: "there is neither a header nor a row")
        }
        let isStated = options.skippedLineCount != nil || options.hasHeader == false
        let row =
            isStated || options.headerRowCount != nil || isKnown(first)
            ? first : try headerBelowTitle(first, lineCount) ?? first
        if let count = options.headerRowCount {
            guard count <= rows.count - row else {
                throw TextFlaw(
                    offset: rows[row].range.lowerBound,
                    message:
                        "the header can't have \(count) rows; reduce header_rows in \(Wording.option("csv"))"
                )
            }
            return row..<row + count
        }
        if let hasHeader = options.hasHeader { return row..<row + (hasHeader ? 1 : 0) }
        let verdict = verdict(row)
        // A file for which the user supplies names usually has none of its own.
        let isNamed = options.names.count >= rows[row].width
        let names = options.names.map { ArrowField($0, .null) }
        let isDefault = !isNamed || Self.names(rows[row], match: names)
        guard verdict == .header || verdict != .data && isDefault else { return row..<row }
        guard verdict != .ambiguous || isNamed else {
            let offset: Int = rows[row].range.lowerBound
            let skip: String = row > first ? "skip=\(lineCount(offset)), " : ""
            // Above data, what resembles a title can be a row with few values.
            let isTitle: Bool = rows[first].width != sample.width
            throw TextFlaw(
                offset: offset,
                message:
                    "the row can be a header or data; specify \(Wording.csv("\(skip)header=true")) if it "
                    + "names the columns, or \(Wording.csv("\(isTitle ? skip : "")header=false")) if it is data"
            )
        }
        var (start, end) = (row, row + 1)
        // A row of a few captions resembles a title.
        if row > first, rows[row - 1].filledCount > 2, continuesHeader(row, from: row - 1) {
            start -= 1
        }
        while end - start < Self.headerRowCountMax, continuesHeader(end, from: start) { end += 1 }
        // Captions above a complete row of distinct names add nothing to them.
        let last = rows[end - 1]
        let isComplete =
            last.filledCount == last.width && Set(last.fields.map(\.text)).count == last.width
        return (isComplete ? end - 1 : start)..<end
    }

    /// The names in the rows of a header. Those of several rows are joined, and a caption also applies to the empty
    /// cells on its right, as spreadsheets save merged cells.
    func names(in header: Range<Int>) -> [String] {
        let rows = sample.rows[header]
        guard rows.count > 1 else { return rows.first?.fields.map(\.text) ?? [] }
        var left: [String] = []
        return (0..<(rows.map(\.width).max() ?? 0)).map { column in
            var parts = rows.map { column < $0.width ? $0.fields[column].text.trimmed : "" }
            let spanned = left.prefix(parts.firstIndex { !$0.isEmpty } ?? 0)
            parts.replaceSubrange(spanned.indices, with: spanned)
            left = parts
            return parts.filter { !$0.isEmpty }.joined(separator: " ")
        }
    }

    /// Whether a row has only words, and some are above numbers or dates, as a row of units has.
    func resemblesHeader(_ position: Int) -> Bool { labelledColumns(position)?.isEmpty == false }

    /// Whether a row names columns that the header above it leaves unnamed, and differs from the rows below it.
    private func continuesHeader(_ position: Int, from first: Int) -> Bool {
        guard let labelled = labelledColumns(position) else { return false }
        let (row, above) = (sample.rows[position], sample.rows[position - 1])
        guard row.width == above.width,
            let caption = above.fields.firstIndex(where: { $0.kind != .empty })
        else { return false }
        let gaps = (caption..<row.width).filter {
            above.fields[$0].kind == .empty && row.fields[$0].kind != .empty
        }
        // The name of the first column is in a cell that spans all rows of the header.
        let isSpanned =
            row.fields[0].kind == .empty && sample.rows[first].fields[0].kind != .empty
            && sample.rows[(position + 1)...].prefix(2).contains { $0.fields[0].kind != .empty }
        return !labelled.isDisjoint(with: gaps) || !gaps.isEmpty && isSpanned
    }

    /// The columns of numbers or dates in which a row has a word; nil if the row has anything but words.
    private func labelledColumns(_ position: Int) -> Set<Int>? {
        guard position < sample.rows.count else { return nil }
        let row = sample.rows[position]
        let below = sample.rows[(position + 1)...].filter { $0.width == row.width }
        var columns: Set<Int> = []
        for (column, field) in row.fields.enumerated() where !field.isMissing {
            guard field.kind == .text else { return nil }
            if below.values(in: column).prevailingKind ?? .text != .text {
                columns.insert(column)
            }
        }
        return columns
    }

    private func isKnown(_ position: Int) -> Bool {
        Self.names(sample.rows[position], match: table)
    }

    /// The header, if the rows above it are clearly not part of the table.
    private func headerBelowTitle(_ first: Int, _ lineCount: (Int) -> Int) throws -> Int? {
        let rows = sample.rows
        let regular = rows.filter { $0.width == sample.width }
        let filledMax = regular.map(\.filledCount).max() ?? 0
        let candidates = rows.indices[first...].prefix(Self.titleRowCountMax)
        guard sample.width > 1,
            let header = candidates.first(where: { position in
                let row = rows[position]
                guard row.width == sample.width else { return false }
                // The index of a data frame has no name.
                let isIndexed = row.width == 2 && row.fields[0].kind == .empty
                return row.filledCount > 1 && row.filledCount * 3 >= filledMax
                    || isIndexed && row.filledCount == 1 || filledMax == 1
            }), header > first
        else { return nil }
        let titles = rows[first..<header].filter { $0.filledCount > 0 }
        let verdict = verdict(header)
        let isComment = titles.allSatisfy { $0.fields[0].text.hasPrefix("#") }
        let isSeparated = isComment || rows[header - 1].filledCount == 0
        let isPadded = titles.allSatisfy { $0.width == sample.width }
        // Titles and a few pairs such as "Exported,2024-01-31" may be skipped, but not another table.
        let isTable =
            titles.contains { $0.filledCount > 1 && $0.fields[0].kind == .number }
            || titles.count { $0.filledCount > 2 } > 1
            || titles.count { $0.filledCount > 1 } > 6
        let isRow = titles.contains { $0.width == sample.width && $0.fields[0].kind == .number }
        // R omits the name of the first column.
        let isShortHeader =
            sample.width > 2 && rows[header - 1].filledCount == sample.width - 1
            && rows[header].fields.contains { $0.kind == .number }
        if isComment || !isTable && !isRow && !isShortHeader,
            verdict == .header || verdict == .ambiguous
                || verdict == .presumedHeader && (isSeparated || isPadded && sample.width > 2)
        {
            return header
        }
        guard rows[first].width == 1, !options.padsWithNulls else { return nil }
        let offset = rows[header].range.lowerBound
        throw TextFlaw(
            offset: offset,
            message:
                "the row has \(sample.width) fields, but the lines above it have one; if they "
                + "are a title, skip them with \(Wording.csv("skip=\(lineCount(offset))")); if \(Wording.input) "
                + "has a single column or another delimiter, specify \(Wording.csv("delim=''")) or that delimiter"
        )
    }

    /// Whether a row is a header, judging by the table's columns and the rows below it.
    func verdict(_ position: Int) -> CSVHeaderEvidence.Verdict {
        if isKnown(position) { return .header }
        let row: CSVSample.Row = sample.rows[position]
        let verdict = CSVHeaderEvidence(row, above: sample.rows[(position + 1)...]).verdict
        // Generated names show that earlier files had no header.
        let followsHeaderless: Bool =
            table.count == row.width
            && table.allSatisfy { $0.name.hasPrefix("column") && Int($0.name.dropFirst(6)) != nil }
        return verdict == .presumedHeader && followsHeaderless ? .ambiguous : verdict
    }
}
