/// Formats that people take for Arrow's IPC formats, known by their first bytes.
enum ArrowForeignFormat {
    private struct Known {
        let first: [UInt8]
        /// How many bytes stand before them.
        let offset: Int
        let name: String
        let remedy: String

        init(_ first: String, at offset: Int = 0, _ name: String, _ remedy: String) {
            self.init(Array(first.utf8), at: offset, name, remedy)
        }

        init(_ first: [UInt8], at offset: Int = 0, _ name: String, _ remedy: String) {
            self.first = first
            self.offset = offset
            self.name = name
            self.remedy = remedy
        }
    }

    private static let known = [
        Known("ARRO", "an Arrow IPC file, not a stream", "read it with ArrowFileReader"),
        Known("FEA1", "a Feather file of version 1", convert("pyarrow.feather.read_table")),
        Known("PAR1", "a Parquet file", convert("pyarrow.parquet.read_table")),
        Known("PARE", "an encrypted Parquet file", convert("pyarrow.parquet.read_table")),
        Known("ORC", "an ORC file", convert("pyarrow.orc.read_table")),
        Known("Obj\u{1}", "an Avro file", convert("an Avro library")),
        Known(
            "PK\u{3}\u{4}", "a zip archive or a spreadsheet", "unpack or export it first"),
        Known(
            [0x1F, 0x8B], "compressed with gzip", "decompress it first, for example with gunzip"),
        Known(
            [0x28, 0xB5, 0x2F, 0xFD], "compressed with zstd",
            "decompress it first, for example with unzstd"),
        Known(
            [0x04, 0x22, 0x4D, 0x18], "compressed with lz4",
            "decompress it first, for example with unlz4"),
        Known("BZh", "compressed with bzip2", "decompress it first, for example with bunzip2"),
        Known(
            [0xFD, 0x37, 0x7A, 0x58], "compressed with xz",
            "decompress it first, for example with unxz"),
        Known("DUCK", at: 8, "a DuckDB database", convert("duckdb")),
        Known("SQLite format 3", "an SQLite database", convert("sqlite3")),
        Known([0x80, 4, 0x95], "a Python pickle", convert("pandas.read_pickle")),
        Known([0x80, 5, 0x95], "a Python pickle", convert("pandas.read_pickle")),
    ]

    private static func convert(_ reader: String) -> String {
        "read it with \(reader), and write it with pyarrow.feather.write_feather"
    }

    /// So many bytes are enough to know a format.
    static let byteCount = 64

    /// What to say about something that begins with these bytes, of which there are 4 at least; nil if it may be
    /// Arrow's. More of them, up to `byteCount`, make the answer surer.
    static func error(first buffer: ArrowBuffer) -> ArrowError? {
        let bytes = buffer.bytes
        if let known = known.first(where: { bytes.dropFirst($0.offset).starts(with: $0.first) }) {
            return error(known.name, known.remedy)
        }
        let isMarked = bytes.starts(with: [0xEF, 0xBB, 0xBF]) || bytes.starts(with: [0xFF, 0xFE])
        guard
            isMarked
                || bytes.prefix(4).allSatisfy({ $0 < 0x80 }) && !bytes.contains(where: isControl)
        else { return nil }
        let isJSON = bytes.first { $0 > 0x20 }.map { "{[".utf8.contains($0) } ?? false
        return isJSON
            ? error("JSON", convert("pyarrow.json.read_json"))
            : error("text, such as CSV", convert("pyarrow.csv.read_csv"))
    }

    /// What to say about something that begins with these bytes; nil if it may be text in UTF-8.
    static func errorForText(first buffer: ArrowBuffer) -> ArrowError? {
        let bytes = buffer.bytes
        if let known = known.first(where: { bytes.dropFirst($0.offset).starts(with: $0.first) }),
            bytes.contains(where: isControl) || bytes.contains(where: { $0 >= 0x80 })
        {
            return error(known.name, "text was expected; convert or decompress it first")
        }
        if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) || bytes.contains(0)
        {
            return error("UTF-16 or binary data", "text was expected; save it as UTF-8")
        }
        return nil
    }

    /// Whether text doesn't have this byte, in any of the encodings that extend ASCII.
    private static func isControl(_ byte: UInt8) -> Bool {
        byte < 0x20 && !(9...13).contains(byte) || byte == 0x7F
    }

    private static func error(_ name: String, _ remedy: String) -> ArrowError {
        ArrowError(.malformed, "this is \(name): \(remedy)")
    }
}
