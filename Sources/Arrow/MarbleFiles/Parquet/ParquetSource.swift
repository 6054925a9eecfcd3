internal import MarbleArrow

extension TypedSource {
    /// Reads a Parquet file through DuckDB, and compares the file's schema with DuckDB's result so that no value changes.
    init(parquet file: InputFile, readers: any TypedReaders) throws {
        let name = file.name
        let schema = try ParquetSchema(file, readers)
        if let leaf = schema.leaves.first(where: { $0.precision > 38 }) {
            throw FileError(
                "\(name): column \(leaf.name.quoted) has decimals of \(leaf.precision) digits, and only 38 "
                    + "can be read from Parquet; convert the file to Arrow, or the column to strings"
            )
        }
        var (options, notes) = ("", [String]())
        if let leaf = schema.leaves.first(where: \.isInt96) {
            if Self.needsNanoseconds(file, schema, readers) {
                options = Self.int96AsNanoseconds
            } else {
                notes.append(
                    "INT96 timestamps, as in column \(leaf.name.quoted), are read to the microsecond"
                )
            }
        }
        func open(_ file: OpenFile) throws -> TypedBatches {
            var batches = try readers.query(
                "FROM read_parquet('\(file.literalPath)'\(options))", name: name,
                remedy: ParquetSchema.remedy,
                retype: schema.restoring)
            batches.notes = notes
            return batches
        }
        func truncatedLeaf(_ file: InputFile) throws -> ParquetSchema.Leaf? {
            let opened = try file.open()
            return try withExtendedLifetime(opened) {
                schema.firstTruncatedLeaf(in: try open(opened).schema)
            }
        }
        var source = file
        if try truncatedLeaf(file) != nil {
            source = try schema.withLocalNanoseconds(file)
            if let leaf = try truncatedLeaf(source) {
                throw FileError(
                    "\(name): column \(leaf.name.quoted) has nanoseconds, which this version of DuckDB "
                        + "would drop; convert the file to Arrow, or use a newer DuckDB")
            }
        }
        try self.init(source, summary: "Parquet", open: open)
    }

    private static let int96AsNanoseconds = ", int96_as='timestamp_ns'"

    /// Whether the INT96 timestamps have nanoseconds, and all are in the range of that unit. False if DuckDB is too old to
    /// read them so.
    private static func needsNanoseconds(
        _ file: InputFile, _ schema: ParquetSchema, _ readers: any TypedReaders
    ) -> Bool {
        let columns = schema.leaves.filter { $0.isInt96 && $0.isColumn }.map { "#\($0.column + 1)" }
        guard !columns.isEmpty, let opened = try? file.open() else { return false }
        let isFine = columns.map { "epoch_ns(\($0)) % 1000 <> 0" }.joined(separator: " OR ")
        let isBeyond = columns.map { "isinf(\($0))" }.joined(separator: " OR ")
        let rows = withExtendedLifetime(opened) {
            try? readers.strings(
                "SELECT (bool_or(\(isFine)) AND NOT bool_or(coalesce(\(isBeyond), false)))::VARCHAR "
                    + "FROM read_parquet('\(opened.literalPath)'\(int96AsNanoseconds))",
                name: file.name)
        }
        return rows == [["true"]]
    }
}
