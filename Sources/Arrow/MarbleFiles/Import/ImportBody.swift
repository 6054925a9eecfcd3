package import MarbleArrow

/// The body of a request, which is read by the rules of an import. It does no I/O.
package struct ImportBody: Sendable {
    /// All rows of a body.
    package struct Rows: Sendable {
        /// Its schema's metadata has the table's keys.
        package var batch: ArrowRecordBatch
        /// What was guessed or skipped.
        package var notes: [String]

        package init(batch: ArrowRecordBatch, notes: [String]) {
            (self.batch, self.notes) = (batch, notes)
        }
    }

    /// The values of HTTP's `Content-Encoding` that can be decompressed.
    package static let codings: [String] = ["gzip", "x-gzip", "deflate", "zstd"]

    private static let name: String = "the body"

    /// The decompressed content.
    package let bytes: ArrowBuffer

    /// Nil if the decompressed content exceeds `byteCountMax`.
    ///
    /// - Parameters:
    ///   - coding: one of `codings`.
    ///   - detectsCompression: whether a compressed file is recognized without `coding`.
    package init?(_ sent: ArrowBuffer, coding: String?, detectsCompression: Bool, byteCountMax: Int)
        throws
    {
        let file = InputFile(sent, name: Self.name)
        let detected =
            try detectsCompression ? FileCompression(head: file.bytes(nil).prefix(4)) : nil
        guard
            let compression = coding.map({ $0 == "zstd" ? FileCompression.zstd : .gzip })
                ?? detected
        else {
            bytes = sent
            return
        }
        let stream = try file.bytes(compression)
        var content: [UInt8] = []
        while case let block = try stream.prefix(1 << 18), !block.isEmpty {
            guard content.count + block.count <= byteCountMax else { return nil }
            try ReadingResources.reserve(block.count)
            content += block
        }
        bytes = ArrowBuffer(content)
    }

    /// JSON Lines, which may have no row.
    package init(lines: [UInt8]) { bytes = ArrowBuffer(lines.isEmpty ? Array("[]".utf8) : lines) }

    /// Whether the content is valid UTF-8.
    package var isUTF8: Bool { bytes.withUnsafeBytes(JSONMessage.isUTF8) }

    /// See `ImportTable.widening`. Nil also if the text is malformed.
    package func widening(options: ImportOptions, table: ImportTable?) async throws -> ImportTable
        .Widening?
    {
        guard let table, table.addsColumns, case let options = options.adapted(to: table),
            let file = try? await examined(options, table)
        else { return nil }
        return try await table.widening(for: [file], options: options)
    }

    private func examined(_ given: ImportOptions, _ table: ImportTable?) async throws
        -> ExaminedFile
    {
        guard bytes.count > 0 else { throw FileError("the body is empty; send at least one row") }
        var options = given
        // Malformed JSON must not pass for the header of CSV.
        let first = bytes.withUnsafeBytes { $0.first { $0 > 0x20 } }
        if options.format == nil, options.csvText == nil,
            first == UInt8(ascii: "{") || first == UInt8(ascii: "[")
        {
            options.format = .json
        }
        let known = table?.schema.fields ?? []
        let file = try await ExaminedFile(
            InputFile(bytes, name: Self.name), partition: [], number: 0, options: options,
            known: known, readers: nil)
        guard file.format != .json else { return file }
        // Any single line, such as a form or a file whose line breaks curl has removed, would pass for CSV.
        if options.format == nil || file.source.rowCount == 0,
            !bytes.withUnsafeBytes({ $0.contains { $0 == 0x0A || $0 == 0x0D } })
        {
            throw FileError(
                "the body is neither JSON nor CSV with a line break; send a file with curl's --data-binary "
                    + "instead of -d, or store any body with format=raw")
        }
        if file.source.rowCount == 0, options.csv.hasHeader != true,
            table != nil || options.format == nil,
            !file.columns.contains(where: { known.position(matching: $0.name) != nil })
        {
            throw FileError(
                "the body's only line names no column of the table; for a row without a header, specify "
                    + "\(Wording.csv("header=false")), or store any body with format=raw")
        }
        return file
    }

    /// Converts the text to the columns of a table, or infers those of a new one.
    ///
    /// - Throws: `FileError` for the first defect.
    package func rows(options given: ImportOptions, table: ImportTable?) async throws -> Rows {
        let options = given.adapted(to: table)
        let file = try await examined(options, table)
        let columns = try TableColumns([file], options: options, table: table)
        let plans = columns.mappings[0].plans
        let schema = ArrowSchema(plans.map(\.field), metadata: columns.schema.metadata)
        let rowByteCount = plans.reduce(0) {
            $0 + ReadingResources.slotByteCount(of: $1.reader.type)
        }
        try ReadingResources.reserve(file.source.rowCount ?? 0, times: rowByteCount)
        var batches: [ArrowRecordBatch] = []
        try await file.source.read(as: plans) {
            if !$0.isEmpty { batches.append(try ArrowRecordBatch(schema: schema, columns: $0)) }
        }
        // Joining the batches copies them.
        for part in batches where batches.count > 1 { try ReadingResources.reserve(part.byteCount) }
        let batch: ArrowRecordBatch =
            try batches.count > 1 ? .concatenate(batches) : batches.first ?? .empty(schema)
        if !columns.key.isEmpty {
            try ReadingResources.reserve(batch.rowCount, times: KeyCensus.rowByteCountMax)
        }
        var keys = KeyCensus(key: columns.key, rowCount: batch.rowCount)
        keys.add(batch, file: Self.name, firstRow: 0)
        return Rows(
            batch: batch, notes: file.notes + columns.mappings[0].notes + columns.notes + keys.notes
        )
    }
}
