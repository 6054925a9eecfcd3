internal import Foundation
internal import MarbleArrow

/// The dialect, header and first row of a CSV text, decided from its beginning. It does no I/O.
struct CSVLayout: Sendable {
    /// A header is sought among this many rows.
    private static let titleRowCountMax = 50

    private(set) var scanner: CSVScanner
    private(set) var names: [String] = []
    /// The columns that the header leaves without a name.
    private(set) var unnamed: Set<Int> = []
    /// The fields of a header that was not specified; a row that repeats them begins another table.
    private(set) var guessedHeader: [[UInt8]]?
    /// The offset of the first row of data.
    private(set) var dataStart: Int
    /// The offset of the header, or of the first row if there is none.
    private(set) var tableStart: Int
    /// Whether a space follows every delimiter, and so belongs to it.
    private(set) var hasSpaceAfterDelimiter = false
    /// Whether every field is quoted, so that `""` is the only way to write null.
    private(set) var quotesEverything = false
    /// The dialect and the header, for the report.
    private(set) var summary = ""
    private(set) var notes: [String] = []

    /// - Parameters:
    ///   - bytes: the beginning of the text, in which the content begins at `start`.
    ///   - preferred: the delimiter that the file's name indicates.
    ///   - table: the columns of the table if it exists, or else of the command's first file.
    /// - Throws: `TextFlaw`.
    init(
        _ bytes: Bytes, from start: Int, isEnd: Bool, preferred: UInt8, options: CSVOptions,
        table: [ArrowField]
    ) throws {
        var (options, position) = (options, start)
        for _ in 0..<min(options.skippedLineCount ?? 0, bytes.count) {
            position = Self.nextLine(bytes, position)
        }
        let line = bytes[position..<Self.nextLine(bytes, position)].filter { $0 != 0x22 }
            .prefix { $0 != 0x0A && $0 != 0x0D }
        if line.count == 5, line.starts(with: "sep=".utf8) {
            options.delimiter = options.delimiter ?? line[4]
            position = Self.nextLine(bytes, position)
        }
        var sample = CSVSample.best(
            bytes, from: position, isEnd: isEnd, preferred: preferred, options: options)
        var header = Result { try HeaderFinder(sample, options, table).find() }
        if options.delimiter == nil, sample.scanner.separator != preferred {
            // A single column, whose values contain what would be delimiters in another file.
            let single = CSVSample.best(
                bytes, from: position, isEnd: isEnd, delimiter: preferred, options: options)
            let isKnown = single.rows.first.map { HeaderFinder.names($0, match: table) } == true
            if isKnown || preferred == 0x09 && (try? header.get()) == nil {
                sample = single
                header = Result { try HeaderFinder(single, options, table).find() }
            }
        }
        let (first, hasHeader) = try header.get()
        let row = sample.rows[first]
        scanner = sample.scanner
        scanner.hasSingleColumn = row.width == 1 && options.names.count <= 1
        tableStart = row.range.lowerBound
        dataStart = hasHeader ? row.range.upperBound : tableStart
        if hasHeader, options.hasHeader == nil, row.filledCount > 1 {
            guessedHeader = row.fields.map { Array($0.text.trimmed.utf8) }
        }
        examineStyle(sample.rows[first...].filter { !$0.isBlankLine })
        try name(row, hasHeader: hasHeader, options, table)
        let lineCount = Self.lineCount(bytes, before: tableStart)
        summarize(hasHeader ? "header in line \(lineCount + 1)" : "no header")
        if sample.rows[..<first].contains(where: { $0.filledCount > 0 }) {
            let lines = lineCount == 1 ? "the first line is" : "the first \(lineCount) lines are"
            notes.append("\(lines) skipped as a title; --csv \"skip=0\" skips nothing")
        }
        if !hasHeader, options.hasHeader == nil {
            notes.append(
                "the first row looks like data; if it is a header, use --csv \"header=true\"")
        }
    }

    private static func nextLine(_ bytes: Bytes, _ start: Int) -> Int {
        guard let end = bytes[start...].firstIndex(where: { $0 == 0x0A || $0 == 0x0D }) else {
            return bytes.count
        }
        return end + (bytes[end...].starts(with: [0x0D, 0x0A]) ? 2 : 1)
    }

    private static func lineCount(_ bytes: Bytes, before end: Int) -> Int {
        sequence(first: 0) { nextLine(bytes, $0) }.prefix { $0 < end }.reduce(0) { count, _ in
            count + 1
        }
    }

    private mutating func examineStyle(_ rows: [CSVSample.Row]) {
        let later = rows.flatMap { $0.fields.dropFirst() }.filter { !$0.isQuoted }
        hasSpaceAfterDelimiter =
            later.contains { $0.kind != .empty }
            && later.allSatisfy { $0.text.utf8.first ?? 0x20 == 0x20 }
        let fields = rows.flatMap(\.fields)
        quotesEverything =
            fields.allSatisfy(\.isQuoted)
            && fields.contains {
                $0.kind != .empty && $0.text.allSatisfy { $0.isLetter || $0.isNumber }
            }
    }

    private mutating func name(
        _ row: CSVSample.Row, hasHeader: Bool, _ options: CSVOptions, _ table: [ArrowField]
    ) throws {
        guard options.names.count <= row.width || options.padsWithNulls else {
            throw TextFlaw(
                offset: tableStart,
                message: "the row has \(row.width.counting("field")), but --csv names "
                    + "\(options.names.count) columns")
        }
        let width = max(row.width, options.names.count)
        func generated(_ position: Int) -> String {
            let padding = String(width - 1).count - String(position).count
            return "column" + String(repeating: "0", count: padding) + String(position)
        }
        if !hasHeader, options.names.isEmpty, table.count == width,
            table.position(matching: generated(0)) == nil
        {
            names = table.map(\.name)
            return notes.append("fields are assigned to the columns by position")
        }
        let known = Set(table.map(\.name))
        var taken: Set<String> = []
        var suffixes: [String: Int] = [:]
        for position in 0..<width {
            var name = hasHeader && position < row.width ? row.fields[position].text : ""
            if !known.contains(name) { name = name.trimmed }
            if position < options.names.count { name = options.names[position] }
            if name.isEmpty {
                name = generated(position)
                if hasHeader { unnamed.insert(position) }
            }
            let written = name
            // SQL doesn't distinguish names by case.
            while known.contains(name) ? names.contains(name) : taken.contains(name.lowercased()) {
                suffixes[written, default: 0] += 1
                name = "\(written)_\(suffixes[written, default: 0])"
            }
            if name != written {
                notes.append(
                    "field \(position + 1) repeats the name \(written.quoted), and becomes \(name.quoted)"
                )
            }
            taken.insert(name.lowercased())
            names.append(name)
        }
    }

    private mutating func summarize(_ header: String) {
        func shown(_ byte: UInt8) -> String {
            byte == 0x09 ? "tab" : String(Unicode.Scalar(byte)).quoted
        }
        var parts = [
            names.count == 1
                ? "one column"
                : "delimiter \(shown(scanner.separator))\(hasSpaceAfterDelimiter ? " and a space" : "")"
        ]
        if scanner.quote != 0x22, scanner.quote != CSVOptions.noQuote {
            parts.append("quote \(shown(scanner.quote))")
        }
        if scanner.escape == 0x5C { parts.append("backslash escapes") }
        summary = (parts + [header]).joined(separator: ", ")
    }

    /// Decides which row begins the table, and whether it is a header.
    private struct HeaderFinder {
        private enum Verdict { case header, data, unclear }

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

        func find() throws -> (row: Int, isHeader: Bool) {
            let rows = sample.rows
            guard let first = rows.firstIndex(where: { $0.filledCount > 0 }) else {
                throw sample.flaw.map(TextFlaw.init)
                    ?? TextFlaw(offset: 0, message: "there is neither a header nor a row")
            }
            let isStated = options.skippedLineCount != nil || options.hasHeader == false
            let row = isStated || isKnown(first) ? first : try headerBelowTitle(first) ?? first
            guard options.hasHeader == nil else { return (row, options.hasHeader == true) }
            let verdict = verdict(row)
            // A file for which the user supplies names usually has none of its own.
            let isNamed = options.names.count >= rows[row].width
            let names = options.names.map { ArrowField($0, .null) }
            let isDefault = !isNamed || Self.names(rows[row], match: names)
            return (row, verdict == .header || verdict == .unclear && isDefault)
        }

        private func isKnown(_ position: Int) -> Bool {
            Self.names(sample.rows[position], match: table)
        }

        /// The header, if the rows above it are clearly not part of the table.
        private func headerBelowTitle(_ first: Int) throws -> Int? {
            let rows = sample.rows
            let regular = rows.filter { $0.width == sample.width }
            let filledMax = regular.map(\.filledCount).max() ?? 0
            let candidates = rows.indices[first...].prefix(CSVLayout.titleRowCountMax)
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
            if isComment || !isTable && !isRow,
                verdict == .header
                    || verdict == .unclear && (isSeparated || isPadded && sample.width > 2)
            {
                return header
            }
            guard rows[first].width == 1, !options.padsWithNulls else { return nil }
            throw TextFlaw(
                offset: rows[header].range.lowerBound,
                message:
                    "the row has \(sample.width) fields, but the lines above it have one; if they "
                    + "are a title, skip them with --csv \"skip=\(header)\"; if the file has a single "
                    + "column, specify --csv \"delim='\\t'\"")
        }

        /// Compares a row with the columns below it.
        private func verdict(_ position: Int) -> Verdict {
            if isKnown(position) { return .header }
            let row = sample.rows[position]
            let below = sample.rows[(position + 1)...].filter { $0.width == row.width }
            var (isData, years) = (false, [Int]())
            for (column, field) in row.fields.enumerated() where !Self.isMissing(field) {
                let values = below.map { $0.fields[column] }.filter { !Self.isMissing($0) }
                let kind = values.last?.kind ?? field.kind
                guard kind != .text, values.count(where: { $0.kind != kind }) * 5 <= values.count
                else { continue }
                guard field.kind == kind else { return .header }
                if let year = Self.year(field), !values.allSatisfy({ Self.year($0) != nil }) {
                    years.append(year)
                } else {
                    isData = true
                }
            }
            if isData { return .data }
            let isSeries = zip(years, years.dropFirst()).allSatisfy {
                (1...10).contains(abs($0 - $1))
            }
            return years.isEmpty || years.count == 1 && row.width > 1 && row.fields[0].kind == .text
                ? .unclear : years.count > 1 && isSeries ? .header : .data
        }

        private static func isMissing(_ field: CSVSample.Field) -> Bool {
            field.kind == .empty || field.text.withBytes { NullMarkers.contains($0.withoutBlanks) }
        }

        private static func year(_ field: CSVSample.Field) -> Int? {
            Int(field.text.trimmed).flatMap { (1900...2100).contains($0) ? $0 : nil }
        }
    }
}

extension TextFlaw {
    init(_ flaw: CSVScanner.Flaw) {
        self.init(
            offset: flaw.position,
            message: "\(flaw.message). Correct the quotes, or specify --csv \"escape='\\'\" if "
                + "backslashes escape them, or \"quote=''\" if fields are never quoted")
    }
}

extension String {
    var trimmed: String { trimmingCharacters(in: .whitespacesAndNewlines) }
}
