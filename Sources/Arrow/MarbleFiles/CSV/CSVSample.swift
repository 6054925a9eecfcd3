internal import MarbleArrow

/// The first rows of a CSV text as one dialect reads them.
struct CSVSample {
    /// What a field looks like.
    enum Kind: Equatable {
        case empty, text, number, date, bool
    }

    struct Field {
        var text: String
        var isQuoted: Bool
        var kind: Kind

        var isMissing: Bool {
            kind == .empty
                || kind == .text && text.withBytes { NullMarkers.contains($0.withoutBlanks) }
        }
    }

    struct Row {
        var fields: [Field]
        /// The row's bytes, with its line end.
        var range: Range<Int>

        var width: Int { fields.count }
        var filledCount: Int { fields.count { $0.kind != .empty } }
        var isBlankLine: Bool { width == 1 && filledCount == 0 && !fields[0].isQuoted }
    }

    static let delimiters = Array(",;\t|".utf8)
    /// The most columns that a table can have. A sampled row keeps at most one field more.
    static let widthMax = 16_384
    private static let rowCountMax = 200
    private static let fieldCountMax = 20_000

    let scanner: CSVScanner
    /// Including blank lines.
    private(set) var rows: [Row] = []
    /// The syntax error at which the sample ends.
    private(set) var flaw: CSVScanner.Flaw?
    /// The most frequent number of fields; of equally frequent ones, the first.
    private(set) var width = 1
    /// The share of rows that have `width` fields. A syntax error counts as a row that doesn't.
    private(set) var regularity = 0.0

    init(_ bytes: Bytes, from start: Int, isEnd: Bool, _ dialect: CSVScanner) {
        scanner = dialect
        var scanner = dialect
        scanner.hasSingleColumn = true
        var (position, fieldCount) = (start, 0)
        while rows.count < Self.rowCountMax, fieldCount < Self.fieldCountMax || rows.count < 10 {
            let rest = bytes.part(position..<bytes.count)
            let block: CSVBlock
            do throws(CSVScanner.Flaw) {
                block = try scanner.scan(rest, isEnd: isEnd, rowCountMax: 1)
            } catch {
                flaw = error
                flaw?.position += position
                break
            }
            guard !block.rowEnds.isEmpty else { break }
            let fields = block.values.prefix(Self.widthMax + 1).map { value in
                let text = scanner.text(of: value, in: rest)
                return Field(text: text, isQuoted: value.isQuoted, kind: text.withBytes(Self.kind))
            }
            rows.append(Row(fields: fields, range: position..<position + block.byteCount))
            position += block.byteCount
            fieldCount += fields.count
        }
        let widths = rows.filter { !$0.isBlankLine }.map(\.width)
        let counts = Dictionary(widths.map { ($0, 1) }, uniquingKeysWith: +)
        guard let most = counts.values.max() else { return }
        width = widths.first { counts[$0] == most } ?? 1
        // A title and as few rows below it.
        if width == 1, let other = widths.first(where: { $0 > 1 && counts[$0] == most }), most > 1 {
            width = other
        }
        regularity = Double(most) / Double(widths.count + (flaw == nil ? 0 : 1))
    }

    private static func kind(_ text: Bytes) -> Kind {
        let bytes = text.withoutBlanks
        if bytes.isEmpty || bytes.count == 1 && bytes[0] == 0x1A { return .empty }
        if WrittenNumber(bytes, mark: .point) ?? WrittenNumber(bytes, mark: .comma) != nil {
            return .number
        }
        var cursor = ByteCursor(bytes)
        if WrittenDate(bytes) != nil || cursor.timeOfDay() != nil && cursor.isAtEnd { return .date }
        return bytes.count <= 5 && ["true", "false"].contains(bytes.string.lowercased())
            ? .bool : .text
    }

    /// Whether the last rows are text that consists mostly of numbers between spaces.
    var isSpaceSeparated: Bool {
        rows.filter { !$0.isBlankLine }.suffix(3).allSatisfy { row in
            let words: [Substring] = row.fields[0].text.prefix(200).split(separator: " ")
            return row.fields[0].kind == .text && words.count > 1
                && words.count(where: { Double($0) != nil }) * 2 > words.count
        }
    }

    /// The share of fields that don't look like several fields of another dialect.
    private var cleanliness: Double {
        let fields = rows.flatMap(\.fields)
        let cleanCount = fields.count { field in
            field.kind != .text || field.isQuoted
                || !field.text.utf8.contains { $0 == 0x22 || Self.delimiters.contains($0) }
        }
        return Double(cleanCount) / Double(max(fields.count, 1))
    }

    /// Whether this dialect explains the text better than `other`.
    func isBetter(than other: CSVSample) -> Bool {
        guard (width > 1) == (other.width > 1) else { return width > 1 }
        guard width > 1 else { return flaw == nil && other.flaw != nil }
        guard abs(regularity - other.regularity) < 0.1 else { return regularity > other.regularity }
        return (cleanliness + regularity) > (other.cleanliness + other.regularity)
    }

    /// The sample of the dialect that explains the text best, among those that the options allow.
    ///
    /// - Parameter preferred: the delimiter that the file's name indicates. It wins a tie.
    static func best(
        _ bytes: Bytes, from start: Int, isEnd: Bool, preferred: UInt8, options: CSVOptions
    ) -> CSVSample {
        let others = delimiters.filter { $0 != preferred && bytes.contains($0) }
        let samples = (options.delimiter.map { [$0] } ?? [preferred] + others).map { delimiter in
            best(bytes, from: start, isEnd: isEnd, delimiter: delimiter, options: options)
        }
        return samples.dropFirst().reduce(samples[0]) { $1.isBetter(than: $0) ? $1 : $0 }
    }

    static func best(
        _ bytes: Bytes, from start: Int, isEnd: Bool, delimiter: UInt8, options: CSVOptions
    ) -> CSVSample {
        func sample(quote: UInt8, escape: UInt8?) -> CSVSample {
            let scanner = CSVScanner(separator: delimiter, quote: quote, escape: escape)
            return CSVSample(bytes, from: start, isEnd: isEnd, scanner)
        }
        func sample(quote: UInt8) -> CSVSample {
            let plain = sample(quote: quote, escape: options.escape)
            guard options.escape == nil, let flaw = plain.flaw, bytes.contains(0x5C) else {
                return plain
            }
            let escaped = sample(quote: quote, escape: 0x5C)
            return escaped.flaw?.position ?? .max > flaw.position ? escaped : plain
        }
        let double = sample(quote: options.quote ?? 0x22)
        guard options.quote == nil, bytes.contains(0x27),
            !double.rows.contains(where: { $0.fields.contains(where: \.isQuoted) })
        else { return double }
        // Apostrophes are common in text, so they are quotes only if the first row uses them or the rows need them.
        let single = sample(quote: 0x27)
        let isUsed = single.rows.first?.fields.contains(where: \.isQuoted) == true
        let isPlausible = single.flaw == nil && single.rows.count == double.rows.count
        let isBetter =
            single.regularity > double.regularity
            || isUsed && single.regularity == double.regularity
        return isPlausible && isBetter ? single : double
    }
}

extension [CSVSample.Row] {
    /// The fields of a column that every row has, without those that are missing.
    func values(in column: Int) -> [CSVSample.Field] {
        map { $0.fields[column] }.filter { !$0.isMissing }
    }
}

extension [CSVSample.Field] {
    /// The kind of nearly all fields, or else text; nil if there are none.
    var prevailingKind: CSVSample.Kind? {
        guard !isEmpty else { return nil }
        let kinds: [CSVSample.Kind] = [.number, .date, .bool]
        return kinds.first { kind in count(where: { $0.kind != kind }) * 5 <= count } ?? .text
    }
}
