internal import MarbleArrow

/// Divides CSV text into rows and fields, checks their number, and decides which fields are null. It does no I/O.
struct CSVRows: Sendable {
    /// Consecutive rows, few enough to stay in the processor's cache while they are visited column by column.
    struct Block {
        let bytes: Bytes
        /// The offset of `bytes` in the text.
        let offset: Int
        let values: [CSVBlock.Value]
        /// For each row, the positions of its fields in `values`.
        var rows: [Range<Int>] = []
        /// How many rows have only empty fields, whether or not they are in `rows`.
        var emptyRowCount = 0
    }

    /// Which fields of a column are null.
    struct Nulls: Sendable {
        var texts: [[UInt8]] = []
        var includesEmpty = true
        var includesQuotedEmpty = false
        var includesQuotedTexts = true
    }

    let layout: CSVLayout
    let options: CSVOptions
    let nulls: Nulls

    init(_ layout: CSVLayout, _ options: CSVOptions) {
        self.layout = layout
        self.options = options
        let texts = options.nullTexts ?? [""]
        nulls = Nulls(
            texts: texts.filter { !$0.isEmpty }.map { Array($0.utf8) },
            includesEmpty: texts.contains(""),
            includesQuotedEmpty: texts.contains("")
                && options.allowsQuotedNulls ?? layout.quotesEverything,
            includesQuotedTexts: options.allowsQuotedNulls ?? true)
    }

    /// - Parameter text: complete rows, at `offset` in the file's text.
    /// - Throws: `TextFlaw`.
    func forEachBlock(of text: Bytes, at offset: Int, _ body: (Block) throws -> Void) throws {
        let width = layout.names.count
        var position = 0
        while position < text.count {
            let bytes = text.part(position..<text.count)
            let (scanned, flaw) = scan(bytes, rowCountMax: max(16, 8192 / width))
            var block = Block(
                bytes: bytes, offset: offset + position, values: scanned?.values ?? [])
            let rowEnds = scanned?.rowEnds ?? []
            block.rows.reserveCapacity(rowEnds.count)
            var start = 0
            for end in rowEnds {
                defer { start = end }
                let first = block.values[start]
                if end - start == 1, isSpaces(first, bytes) { continue }
                if first.count == 0, isEmpty(start..<end, block) {
                    block.emptyRowCount += 1
                    if options.skipsEmptyRows { continue }
                }
                if end - start != width { try checkWidth(start..<end, block) }
                if let header = layout.guessedHeader, end - start >= header.count {
                    try checkIsData(start, block, header)
                }
                block.rows.append(start..<end)
            }
            try body(block)
            if var flaw {
                flaw.offset += block.offset
                throw flaw
            }
            position += scanned?.byteCount ?? bytes.count
        }
    }

    /// The first rows, or those before a syntax error, because a defect in them is the more likely cause.
    private func scan(_ bytes: Bytes, rowCountMax: Int) -> (CSVBlock?, TextFlaw?) {
        do throws(CSVScanner.Flaw) {
            return (try layout.scanner.scan(bytes, isEnd: true, rowCountMax: rowCountMax), nil)
        } catch {
            let before = try? layout.scanner.scan(bytes.part(0..<error.position), isEnd: false)
            return (before, TextFlaw(error))
        }
    }

    /// A line of spaces, or the end-of-file character of MS-DOS.
    private func isSpaces(_ value: CSVBlock.Value, _ bytes: Bytes) -> Bool {
        value.count > 0 && !value.isQuoted
            && value.bytes(in: bytes).allSatisfy { $0 == 0x20 || $0 == 0x09 || $0 == 0x1A }
    }

    private func isEmpty(_ fields: Range<Int>, _ block: Block) -> Bool {
        block.values[fields].allSatisfy {
            $0.count == 0 && (!$0.isQuoted || nulls.includesQuotedEmpty)
        }
    }

    private func checkWidth(_ row: Range<Int>, _ block: Block) throws {
        let width = layout.names.count
        let remedy: String
        if row.count < width {
            if options.padsWithNulls { return }
            remedy =
                "complete or remove the row, or read missing fields as null with \(Wording.csv("null_padding=true"))"
        } else if block.values[row.dropFirst(width)].allSatisfy({ $0.count == 0 }) {
            if options.dropsExtraEmptyFields { return }
            remedy =
                "quote values that contain the delimiter; if only empty fields were appended, "
                + "specify \(Wording.csv("allow_trailing_delimiter=true"))"
        } else if layout.isHeaderShort {
            remedy =
                "quote values that contain the delimiter; if the header lacks the first column's name, "
                + "specify \(Wording.csv("row_names=true")), or \"null_padding=true\" if it lacks the last names"
        } else {
            remedy = "quote values that contain the delimiter, or remove the row"
        }
        throw FieldCountFlaw(
            offset: block.offset + block.values[row.lowerBound].start, count: row.count,
            remedy: remedy)
    }

    @inline(__always)
    private func checkIsData(_ start: Int, _ block: Block, _ header: [[UInt8]]) throws {
        for column in header.indices {
            let text = block.values[start + column].bytes(in: block.bytes).withoutBlanks
            if text.count == header[column].count, text.elementsEqual(header[column]) { continue }
            // Concatenated files keep their byte-order marks.
            guard column == 0, text.first == 0xEF, text.starts(with: "\u{FEFF}".utf8) else {
                return
            }
        }
        throw TextFlaw(
            offset: block.offset + block.values[start].start,
            message:
                "the header is repeated; remove the line or split \(Wording.input), or import the line "
                + "as a row with \(Wording.csv("header=true"))")
    }

    /// Throws if a quoted value was split at a delimiter inside it because the delimiter before it is missing, as in
    /// `9.5"Hoodie, green"`. Such a row has the expected number of fields.
    func checkQuotes(_ block: Block) throws {
        guard options.quote == nil, !layout.hasSpaceAfterDelimiter else { return }
        let quote = layout.scanner.quote
        let (values, bytes) = (block.values, block.bytes)
        for row in block.rows {
            for position in row.dropFirst() {
                let value = values[position]
                guard value.count > 1, bytes[value.start] == 0x20, !value.isQuoted,
                    value.bytes(in: bytes).last == quote,
                    let opening = values[row.lowerBound..<position].last(where: {
                        $0.isQuoted || $0.bytes(in: bytes).contains(quote)
                    }), !opening.isQuoted, opening.bytes(in: bytes).last != quote
                else { continue }
                throw TextFlaw(
                    offset: block.offset + opening.start,
                    message:
                        "a quoted value begins inside the field \(opening.bytes(in: bytes).shown); insert "
                        + "the missing delimiter, or specify \(Wording.csv("quote=''")) if fields are never quoted"
                )
            }
        }
    }

    /// Calls `body` with the content and offset of a column's field in each row; the content is nil for null.
    ///
    /// - Parameter unescapes: false if doubled quotes may remain in the content, which saves an allocation.
    @inline(__always)
    func forEachField(
        _ column: Int, of block: Block, nulls: Nulls, unescapes: Bool = true,
        _ body: (Bytes?, Int) throws -> Void
    ) rethrows {
        let dropsSpace = layout.hasSpaceAfterDelimiter && column > 0
        for row in block.rows {
            let isPresent = column < row.count
            let value = block.values[row.lowerBound &+ (isPresent ? column : 0)]
            var bytes = block.bytes.part(value.start..<value.start &+ Int(value.count))
            if dropsSpace, !value.isQuoted, bytes.first == 0x20 {
                bytes = bytes.part(1..<bytes.count)
            }
            var isNull = !isPresent
            if bytes.isEmpty {
                isNull =
                    isNull || (value.isQuoted ? nulls.includesQuotedEmpty : nulls.includesEmpty)
            } else if !nulls.texts.isEmpty, !value.isQuoted || nulls.includesQuotedTexts {
                isNull = isNull || nulls.texts.contains { $0.elementsEqual(bytes) }
            }
            let offset = block.offset &+ value.start
            if value.hasQuotes, unescapes, !isNull {
                try layout.scanner.unescaped(bytes).withUnsafeBytes { try body($0, offset) }
            } else {
                try body(isNull ? nil : bytes, offset)
            }
        }
    }
}

/// A row with another number of fields than the table's first.
struct FieldCountFlaw: Error {
    var offset: Int
    var count: Int
    var remedy: String
}
