internal import MarbleArrow
internal import MarbleFiles
internal import MarblePostgresValues
internal import NIOCore

/// Turns the data of `COPY FROM` into batches. It holds at most one batch and one incomplete row.
struct CopyDecoder {
    static let batchByteCount: Int = 4 << 20
    private static let rowByteCountMax: Int = 128 << 20
    /// The size of the batch is checked after so much data.
    private static let stepByteCount: Int = 16 << 10

    private let table: String
    private var splitter: any CopySplitter
    private var rows: CopyRows
    /// Nil for UTF-8.
    private var text: TextDecoder?
    private var pending: ByteBuffer = ByteBuffer()

    init(table: String, _ schema: ArrowSchema, _ options: CopyOptions, style: TextStyle) throws {
        self.table = table
        text = options.encoding.flatMap(TextDecoder.init)
        rows = try CopyRows(schema, format: options.valueFormat, style: style)
        splitter =
            options.format == .binary ? CopyBinarySplitter() : try CopyTextSplitter(options, schema)
    }

    /// The size of the rows that haven't been taken, including an incomplete one.
    var byteCount: Int { rows.byteCount + pending.readableBytes }

    /// Consumes data until a batch is full; nil once it has consumed all.
    mutating func read(_ data: inout ByteBuffer) throws -> CopyRows.Batch? {
        while data.readableBytes > 0 {
            var isValid = true
            data.readWithUnsafeReadableBytes { bytes -> Int in
                let piece = UnsafeRawBufferPointer(rebasing: bytes.prefix(Self.stepByteCount))
                guard let decoded = text?.decode(piece) else { return pending.writeBytes(piece) }
                pending.writeBytes(decoded.text)
                isValid = decoded.isValid
                return piece.count
            }
            try split(isLast: false)
            guard isValid else { throw invalidText }
            if rows.byteCount >= Self.batchByteCount { return try rows.takeBatch() }
        }
        return nil
    }

    /// Returns the remaining rows, which may be none.
    mutating func finish() throws -> CopyRows.Batch {
        guard text?.isComplete != false else { throw invalidText }
        try split(isLast: true)
        return try rows.takeBatch()
    }

    func locating(_ error: any Error, line: Int, column: String? = nil) -> WireError {
        var located = WireError(error)
        located.context = "COPY \(table), line \(line)" + (column.map { ", column \($0)" } ?? "")
        return located
    }

    private var invalidText: WireError {
        locating(
            WireError(
                .characterNotInRepertoire, "invalid byte sequence for the encoding of this COPY"),
            line: splitter.line)
    }

    private mutating func split(isLast: Bool) throws {
        do {
            try pending.readWithUnsafeMutableReadableBytes { bytes -> Int in
                try splitter.split(bytes, isLast: isLast, into: &rows)
            }
            pending.discardReadBytes()
            guard pending.readableBytes > Self.rowByteCountMax else { return }
            throw WireError(
                .programLimitExceeded,
                "a row exceeds \(Self.rowByteCountMax >> 20) MiB; check the format, and look for an unmatched quote"
            )
        } catch { throw locating(error, line: splitter.line, column: rows.refused) }
    }
}
