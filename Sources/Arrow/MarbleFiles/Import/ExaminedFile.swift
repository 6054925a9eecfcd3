internal import MarbleArrow

/// A file whose format, encoding and content hash are known, and whose text has been profiled.
struct ExaminedFile {
    let file: InputFile
    let format: FileFormat
    let source: any RowSource
    let partition: [(name: String, value: String?)]
    /// Covers the decompressed content and the partition values.
    let hash: UInt64
    private(set) var notes: [String] = []
    private let datePatterns: [DatePattern]

    /// - Parameters:
    ///   - number: of the file within the command.
    ///   - known: the columns that a header is expected to name.
    ///   - readers: nil to accept only what this module reads itself.
    init(
        _ file: InputFile, partition folders: [(name: String, value: String?)], number: Int,
        options: ImportOptions, known: [ArrowField],
        readers: (any TypedReaders)?
    ) async throws {
        let name = file.name
        // A body has been decompressed within a limit, which a second layer of compression must not evade.
        let compression =
            file.memory == nil ? FileCompression(head: try file.bytes(nil).prefix(4)) : nil
        let head = try file.bytes(compression).prefix(4096)
        guard !head.isEmpty else { throw FileError("\(name) is empty; omit it, or copy it again") }
        var format = try options.format ?? FileFormat(reading: name, head: head)
        if format == .json, options.csvText != nil, options.format == nil {
            // With --csv, a file is JSON only if its name and its content agree.
            if !FileFormat.isJSON(name: name, head: head) { format = .csv }
        }
        var (hash, evidence) = (ContentHash(), EncodingEvidence())
        try file.bytes(compression).forEachBlock { block in
            hash.add(block)
            if format.isText { evidence.add(block) }
        }
        for (name, value) in folders {
            "\(name.quoted)=\(value?.quoted ?? "")".withBytes { hash.add($0) }
        }
        self.file = file
        datePatterns = options.values.datePatterns
        self.format = format
        self.hash = hash.value
        func plain() throws -> InputFile {
            compression == nil ? file : try InputFile(copying: file.bytes(compression), name: name)
        }
        func typedReaders(for subject: String) throws -> any TypedReaders {
            guard let readers else { throw FileError("only marble import supports \(subject)") }
            return readers
        }
        var text = TextFile(file: file, compression: compression, encoding: .utf8)
        if format.isText {
            let stated = TextEncoding(head: head) ?? options.encoding
            let found = evidence.finish()
            if let offset = evidence.firstInvalidOffset, stated ?? found ?? .utf8 == .utf8 {
                let message =
                    "the text is not valid UTF-8; correct the line, or specify \(Wording.input)'s encoding "
                    + "with \(Wording.option("encoding"))"
                throw text.error(TextFlaw(offset: offset, message: message))
            }
            text = TextFile(
                file: file, compression: compression, encoding: stated ?? found ?? .utf8)
            if stated == nil, found == .windows1252 {
                notes.append(
                    "the text is not UTF-8, and is read as Windows-1252; \(Wording.option("encoding")) overrides this"
                )
            }
        }
        switch format {
        case .parquet:
            let readers = try typedReaders(for: "Parquet")
            source = try TypedSource(parquet: plain(), readers: readers)
        case .arrow, .arrows:
            let readers = try typedReaders(for: "Arrow")
            source = try TypedSource(plain(), summary: "Arrow") {
                try readers.arrow(path: $0.literalPath, name: name)
            }
        case .json:
            source = try await JSONSource(
                text, number: number, datePatterns: options.values.datePatterns)
            if options.csvText != nil {
                notes.append(
                    "only the encoding and the number and date formats of \(Wording.option("csv")) apply to JSON"
                )
            }
        case .csv, .tsv:
            if let given = options.csvText, let option = options.csv.delegated.first {
                let readers = try typedReaders(for: "this use of the CSV option \(option)")
                notes.append(
                    "DuckDB reads the file because of the option \(option); it may skip rows and round values"
                )
                // DuckDB decodes a file itself if --csv names the encoding.
                let isDecoded = text.encoding != .utf8 && options.csv.encoding == nil
                let input = try isDecoded ? InputFile(copying: text.stream(), name: name) : plain()
                source = try DelegatedCSV(
                    file: input, optionText: given, options: options.csv, readers: readers
                ).source(number: number)
            } else {
                source = try await CSVSource(
                    text, number: number, delimiter: format == .tsv ? 0x09 : 0x2C,
                    options: options.csv, table: known)
            }
        }
        notes += source.notes
        let fields = source.columns.map { ArrowField($0.name, .null) }
        partition = folders.filter { fields.position(matching: $0.name) == nil }
        if partition.count < folders.count {
            notes.append(
                "a folder name repeats one of the file's columns; the file's values are used")
        }
        guard !source.columns.isEmpty || source.rowCount == 0 else {
            throw FileError("\(name) has rows, but no columns; add a key to its objects")
        }
    }

    /// The file's columns, followed by those of its partition.
    var columns: [SourceColumn] {
        source.columns
            + partition.map { name, value in
                let profile = ValueProfile()
                profile.isCommaSeparated = true
                value?.withBytes { bytes in
                    guard !bytes.isEmpty else { return }
                    profile.scalars.add(
                        bytes, at: Place(file: -1, offset: 0), datePatterns: datePatterns)
                }
                return SourceColumn(name: name, content: .text(profile), hasNulls: value == nil)
            }
    }
}
