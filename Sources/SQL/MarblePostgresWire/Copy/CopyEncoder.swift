internal import MarbleArrow
internal import MarblePostgresValues
internal import NIOCore

/// Writes the `CopyData` messages of `COPY TO`. Drivers rely on one message for each row.
struct CopyEncoder {
    private let options: CopyOptions
    private let names: [String]
    private let forceQuote: [Bool]
    private let encoder: RowEncoder
    private var dataRows: ByteBuffer = ByteBuffer()
    /// Drivers expect the binary header in the message of the first row, or of the trailer.
    private var binaryHeader: [UInt8]? = CopyBytes.binarySignature + repeatElement(0, count: 8)

    init(_ schema: ArrowSchema, _ options: CopyOptions, style: TextStyle) throws {
        (self.options, names) = (options, schema.fields.map(\.name))
        forceQuote = try options.forceQuote.flags(in: schema)
        encoder = try RowEncoder(schema, formats: [options.valueFormat], style: style)
    }

    func writeStart(to output: inout ByteBuffer) {
        guard options.header != .absent else { return }
        output.writeMessage("d") { line in
            for (column, name) in names.enumerated() {
                Array(name.utf8).withUnsafeBytes {
                    write($0, of: column, isForced: false, to: &line)
                }
            }
        }
    }

    /// The body of a `DataRow` has the layout of a binary row, whichever format its values have.
    mutating func write(_ rows: ArrowRecordBatch, to output: inout ByteBuffer) throws {
        dataRows.clear()
        try encoder.write(rows, to: &dataRows)
        let messages = dataRows
        try messages.withUnsafeReadableBytes { bytes in
            var start = 0
            while let size = CopyBytes.integer(Int32.self, in: bytes, at: start + 1) {
                let row = UnsafeRawBufferPointer(rebasing: bytes[(start + 5)...(start + size)])
                try output.writeMessage("d") { try write(row: row, to: &$0) }
                start += 1 + size
            }
        }
    }

    func writeEnd(to output: inout ByteBuffer) {
        guard options.format == .binary else { return }
        output.writeMessage("d") { $0.writeBytes((binaryHeader ?? []) + [0xFF, 0xFF]) }
    }

    private mutating func write(row: UnsafeRawBufferPointer, to line: inout ByteBuffer) throws {
        if options.format == .binary {
            if let header = binaryHeader.take() { line.writeBytes(header) }
            line.writeBytes(row)
            return
        }
        let size = try CopyBinarySplitter.values(ofRow: row, count: names.count) {
            write($1, of: $0, isForced: forceQuote[$0], to: &line)
        }
        precondition(size == row.count, "a row has a value for each column")
    }

    /// Writes a value, and the delimiter or line break after it.
    private func write(
        _ value: UnsafeRawBufferPointer?, of column: Int, isForced: Bool, to line: inout ByteBuffer
    ) {
        switch value {
        case nil: line.writeBytes(options.null)
        case let value? where options.format == .text: writeEscaped(value, to: &line)
        case let value? where isForced || needsQuotes(value): writeQuoted(value, to: &line)
        case let value?: line.writeBytes(value)
        }
        line.writeInteger(column + 1 < names.count ? options.delimiter : CopyBytes.newline)
    }

    private func writeEscaped(_ value: UnsafeRawBufferPointer, to line: inout ByteBuffer) {
        var start = 0
        for position in value.indices {
            let (byte, control) = (value[position], Int(value[position] &- 8))
            guard control < 6 || byte == CopyBytes.backslash || byte == options.delimiter else {
                continue
            }
            line.writeBytes(UnsafeRawBufferPointer(rebasing: value[start..<position]))
            line.writeMultipleIntegers(
                CopyBytes.backslash, control < 6 ? CopyBytes.controlLetters[control] : byte)
            start = position + 1
        }
        line.writeBytes(UnsafeRawBufferPointer(rebasing: value[start...]))
    }

    private func needsQuotes(_ value: UnsafeRawBufferPointer) -> Bool {
        let breaks = (CopyBytes.newline, CopyBytes.carriageReturn)
        let end = CopyBytes.find(breaks, or: (options.delimiter, options.quote), in: value, from: 0)
        return end < value.count || CopyBytes.equal(value, options.null)
            || names.count == 1 && CopyBytes.equal(value, CopyBytes.endMarker)
    }

    private func writeQuoted(_ value: UnsafeRawBufferPointer, to line: inout ByteBuffer) {
        line.writeInteger(options.quote)
        var start = 0
        while start < value.count {
            let end = CopyBytes.find((options.quote, options.escape), in: value, from: start)
            line.writeBytes(UnsafeRawBufferPointer(rebasing: value[start..<end]))
            if end < value.count { line.writeMultipleIntegers(options.escape, value[end]) }
            start = end + 1
        }
        line.writeInteger(options.quote)
    }
}
