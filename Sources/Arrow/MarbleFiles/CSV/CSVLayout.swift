internal import Foundation
internal import MarbleArrow

/// The dialect, header and first row of a CSV text, decided from its beginning. It does no I/O.
struct CSVLayout: Sendable {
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
    /// Whether every sampled row has more fields than the header.
    private(set) var isHeaderShort = false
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
        func lineCount(_ end: Int) -> Int { Self.lineCount(bytes, in: start..<end) }
        var header = Result {
            try CSVHeaderFinder(sample, options, table).find(lineCount: lineCount)
        }
        if options.delimiter == nil, sample.scanner.separator != preferred {
            // A single column, whose values contain what would be delimiters in another file.
            let single = CSVSample.best(
                bytes, from: position, isEnd: isEnd, delimiter: preferred, options: options)
            let isKnown = single.rows.first.map { CSVHeaderFinder.names($0, match: table) } == true
            if isKnown || preferred == 0x09 && (try? header.get()) == nil {
                sample = single
                header = Result {
                    try CSVHeaderFinder(single, options, table).find(lineCount: lineCount)
                }
            }
        }
        let headerRows = try header.get()
        let (first, hasHeader) = (headerRows.lowerBound, !headerRows.isEmpty)
        let row = sample.rows[first]
        scanner = sample.scanner
        tableStart = row.range.lowerBound
        dataStart = hasHeader ? sample.rows[headerRows.upperBound - 1].range.upperBound : tableStart
        guard row.width <= CSVSample.widthMax else {
            throw TextFlaw(
                offset: tableStart,
                message:
                    "the row has more than \(CSVSample.widthMax) fields, which is the limit for "
                    + "a table's columns; check the delimiter and the line ends, or split \(Wording.input)"
            )
        }
        examineStyle(sample.rows[first...].filter { !$0.isBlankLine })
        let finder = CSVHeaderFinder(sample, options, table)
        var written: [String]?
        if hasHeader {
            let data = sample.rows[headerRows.upperBound...].filter { $0.filledCount > 0 }
            written = fit(finder.names(in: headerRows), to: data, options)
        }
        try name(written, width: written?.count ?? row.width, options, table)
        scanner.hasSingleColumn = names.count == 1
        if hasHeader, options.hasHeader == nil, row.filledCount > 1 {
            let fields = (options.hasRowNames ? [""] : []) + row.fields.map(\.text.trimmed)
            guessedHeader = fields.prefix(names.count).map { Array($0.utf8) }
        }
        let titleLineCount = lineCount(tableStart)
        summarize(hasHeader ? "header in line \(titleLineCount + 1)" : "no header")
        if sample.rows[..<first].contains(where: { $0.filledCount > 0 }) {
            let lines =
                titleLineCount == 1 ? "the first line is" : "the first \(titleLineCount) lines are"
            notes.append(
                "\(lines) skipped as a title; \(Wording.csv("skip=0, header=true")) skips nothing")
        }
        if options.delimiter == nil, names.count == 1, sample.isSpaceSeparated {
            notes.append(
                "each line is read as one value; if spaces separate columns, specify \(Wording.csv("delim=' '"))"
            )
        }
        guard options.hasHeader == nil, options.headerRowCount == nil else { return }
        if !hasHeader {
            notes.append(
                "the first row looks like data; if it is a header, specify \(Wording.csv("header=true"))"
            )
        } else if headerRows.count > 1 {
            notes.append(
                "the header has \(headerRows.count) rows, which are joined into column names; "
                    + "\(Wording.csv("header=true")) reads only the first as the header")
        } else if finder.resemblesHeader(first + 1), names.count > 1 {
            notes.append(
                "line \(lineCount(dataStart) + 1) is read as data; if it belongs to the header, "
                    + "specify \(Wording.csv("skip=\(titleLineCount), header_rows=2"))")
        } else if finder.verdict(first) == .presumedHeader {
            notes.append(
                "line \(titleLineCount + 1) is assumed to be the header; if it is data, specify "
                    + Wording.csv("header=false"))
        }
    }

    /// The header's names, adjusted if all rows have another number of fields and no value can be misplaced.
    private mutating func fit(
        _ header: [String], to rows: [CSVSample.Row], _ options: CSVOptions
    ) -> [String] {
        let names = (options.hasRowNames ? [""] : []) + header
        guard let width = rows.first?.width, width != names.count, width <= CSVSample.widthMax,
            rows.allSatisfy({ $0.width == width })
        else { return names }
        guard width > names.count else {
            let isUnused = !options.padsWithNulls && names[width...].allSatisfy(\.trimmed.isEmpty)
            return isUnused ? Array(names[..<width]) : names
        }
        // Even empty extra fields are ambiguous: the header may have lost a delimiter.
        isHeaderShort = !options.padsWithNulls
        guard options.padsWithNulls else { return names }
        let extra = (width - names.count).counting("more field")
        notes.append("the rows have \(extra) than the header; the last columns have no name")
        return names + Array(repeating: "", count: width - names.count)
    }

    private static func nextLine(_ bytes: Bytes, _ start: Int) -> Int {
        guard let end = bytes[start...].firstIndex(where: { $0 == 0x0A || $0 == 0x0D }) else {
            return bytes.count
        }
        return end + (bytes[end...].starts(with: [0x0D, 0x0A]) ? 2 : 1)
    }

    /// The number of lines that begin in a range.
    private static func lineCount(_ bytes: Bytes, in range: Range<Int>) -> Int {
        sequence(first: range.lowerBound) { nextLine(bytes, $0) }.prefix(while: range.contains)
            .count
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

    /// - Parameter header: nil if the file has none.
    private mutating func name(
        _ header: [String]?, width fieldCount: Int, _ options: CSVOptions, _ table: [ArrowField]
    ) throws {
        guard options.names.count <= fieldCount || options.padsWithNulls else {
            throw TextFlaw(
                offset: tableStart,
                message:
                    "the row has \(fieldCount.counting("field")), but \(Wording.option("csv")) names "
                    + "\(options.names.count) columns; correct the names or the delimiter")
        }
        let width = max(fieldCount, options.names.count)
        func generated(_ position: Int) -> String {
            let padding = String(width - 1).count - String(position).count
            return "column" + String(repeating: "0", count: padding) + String(position)
        }
        if header == nil, options.names.isEmpty, table.count == width,
            table.position(matching: generated(0)) == nil
        {
            names = table.map(\.name)
            return notes.append("fields are assigned to the columns by position")
        }
        let known = Set(table.map(\.name))
        var (taken, takenExactly) = (Set<String>(), Set<String>())
        var suffixes: [String: Int] = [:]
        for position in 0..<width {
            var name = position < fieldCount ? header?[position] ?? "" : ""
            if !known.contains(name) { name = name.trimmed }
            if position < options.names.count { name = options.names[position] }
            if name.isEmpty {
                name = generated(position)
                if header != nil { unnamed.insert(position) }
            }
            let written = name
            // SQL doesn't distinguish names by case.
            while known.contains(name)
                ? takenExactly.contains(name) : taken.contains(name.lowercased())
            {
                suffixes[written, default: 0] += 1
                name = "\(written)_\(suffixes[written, default: 0])"
            }
            if name != written {
                notes.append(
                    "field \(position + 1) repeats the name \(written.quoted), and becomes \(name.quoted)"
                )
            }
            taken.insert(name.lowercased())
            takenExactly.insert(name)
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
}

extension TextFlaw {
    init(_ flaw: CSVScanner.Flaw) {
        self.init(
            offset: flaw.position,
            message:
                "\(flaw.message). Correct the quotes, or specify \(Wording.csv("escape='\\'")) if "
                + "backslashes escape them, or \"quote=''\" if fields are never quoted")
    }
}

extension String {
    var trimmed: String { trimmingCharacters(in: .whitespacesAndNewlines) }
}
