package import MarbleArrow

/// Proves that a file which a library wrote holds the exported values, by importing it and comparing hashes.
///
/// Which types DuckDB truncates in Parquet depends on its version, so no list of them is kept here.
package struct RoundTripCheck: Sendable {
    private let schema: ArrowSchema
    /// The columns to compare, and the sum of their values' hashes, which doesn't depend on the order of rows.
    private var sums: [Int: Int] = [:]
    private var inexactInterval: String?

    package init(schema: ArrowSchema) {
        self.schema = schema
        for (position, field) in schema.fields.enumerated() where !Self.isSafe(field.type) {
            sums[position] = 0
        }
    }

    /// Whether Parquet has the very same type.
    private static func isSafe(_ type: ArrowType) -> Bool {
        switch type {
        case .bool, .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .float32,
            .float64, .utf8, .largeUtf8, .utf8View, .binary, .largeBinary, .binaryView, .date32,
            .timestamp(.microsecond, _), .time64(.microsecond):
            true
        case .decimal128(let precision, let scale): (0...precision).contains(scale)
        default: false
        }
    }

    /// Adds rows that are exported.
    package mutating func add(_ batch: ArrowRecordBatch) {
        for position in sums.keys.sorted() {
            let column = batch.columns[position]
            sums[position]? &+= Self.sum(column)
            if inexactInterval == nil, !Self.fitsInterval(column) {
                inexactInterval = schema.fields[position].name
            }
        }
    }

    /// Parquet's intervals count whole milliseconds, without a sign.
    private static func fitsInterval(_ array: ArrowArray) -> Bool {
        (0..<array.length).allSatisfy { row in
            switch (array.type, array.value(at: row)) {
            case (.duration(let unit), .int(let count)):
                count >= 0 && count % max(unit.perSecond / 1000, 1) == 0
            case (_, .interval(let length)):
                length.nanoseconds >= 0 && length.nanoseconds % 1_000_000 == 0
            default: true
            }
        }
    }

    /// Throws if a value that was added is known not to fit into Parquet.
    package func verifyIntervals(name: String) throws {
        guard let column = inexactInterval?.quoted else { return }
        throw FileError(
            "\(name): column \(column) has times that are negative or not whole milliseconds, which "
                + "Parquet can't hold; export to an Arrow, CSV or JSON file, or select epoch_us(\(column))"
        )
    }

    private static func sum(_ array: ArrowArray) -> Int {
        (0..<array.length).reduce(0) { $0 &+ array.value(at: $1).hashValue }
    }

    /// Throws if the file's values differ from those that were added.
    package func verify(path: String, name: String, readers: any TypedReaders) async throws {
        guard !sums.isEmpty else { return }
        let source = try TypedSource(parquet: InputFile(path), readers: readers)
        func failure(_ position: Int) -> FileError {
            let field = schema.fields[position]
            return FileError(
                "\(name): Parquet can't hold the values of column \(field.name.quoted) (\(field.type)) "
                    + "exactly; export to an Arrow, CSV or JSON file, or cast the column in a query"
            )
        }
        // The file's own types first, so that a failed conversion can be attributed to its column.
        let stored = try source.columns.map {
            try ColumnPlan(exactly: $0.typedField ?? ArrowField("", .null))
        }
        let plans = try schema.fields.map(ColumnPlan.init(exactly:))
        var rest = sums
        try await source.read(as: stored) { arrays in
            for position in sums.keys {
                guard position < arrays.count,
                    let array = try? plans[position].convert(
                        arrays[position], file: name, firstRow: 0)
                else { throw failure(position) }
                rest[position]? &-= Self.sum(array)
            }
        }
        if let position = rest.filter({ $0.value != 0 }).keys.min() { throw failure(position) }
    }
}

extension ColumnPlan {
    fileprivate init(exactly field: ArrowField) throws {
        self.init(
            field: ArrowField(field.name, field.type),
            reader: try ValueReader(field.type, ValueConventions()), isKey: false,
            roundsFloats: false)
    }
}

extension SourceColumn {
    fileprivate var typedField: ArrowField? {
        if case .typed(let field) = content { field } else { nil }
    }
}
