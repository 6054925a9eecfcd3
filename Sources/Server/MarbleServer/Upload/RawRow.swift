internal import MarbleArrow
internal import MarbleFiles
internal import MarbleFlight

/// The row that stores a body as it is, with the time of its arrival and some of its headers.
struct RawRow {
    let request: UploadRequest
    let body: ImportBody
    /// Since the Unix epoch.
    let microseconds: Int64

    /// - Parameter table: the columns of the table, if it exists.
    func batch(for table: ArrowSchema?) throws -> ArrowRecordBatch {
        var (fields, columns): ([ArrowField], [ArrowArray]) = ([], [])
        func existing(_ name: String) -> ArrowField? {
            table?.fields.first { $0.name.lowercased() == name }
        }
        func add(_ name: String, _ type: ArrowType, _ append: (ArrowColumnBuilder) -> Void) throws {
            let builder = ArrowColumnBuilder(type)
            append(builder)
            fields.append(ArrowField(existing(name)?.name ?? name, type))
            columns.append(try builder.makeArray())
        }
        let timeType =
            table == nil ? .timestamp(.microsecond, timezone: "UTC") : existing("received_at")?.type
        if let timeType, case .timestamp(let unit, _) = timeType {
            let nanosecondsPerUnit = (unit.fractionDigits..<9).reduce(Int64(1)) { factor, _ in
                factor * 10
            }
            try add("received_at", timeType) { $0.append(microseconds * 1000 / nanosecondsPerUnit) }
        }
        for (name, value) in try request.storedHeaders() {
            try add(name.replacing("-", with: "_"), .utf8) {
                if let value { $0.append(value) } else { $0.appendNull() }
            }
        }
        let isBinary = [ArrowType.binary, .largeBinary, .binaryView].contains(
            existing("body")?.type ?? .utf8)
        guard isBinary || body.isUTF8 else {
            throw FlightError(
                .invalidArgument,
                "the body is not UTF-8; to store any bytes, create the table with the column body BLOB"
            )
        }
        try add("body", isBinary ? .binary : .utf8) { builder in
            body.bytes.withUnsafeBytes { builder.append(bytes: $0) }
        }
        var metadata: ArrowMetadata = [:]
        metadata[ImportTable.primaryKeyMetadataKey] = request.parameters["key"]
        metadata[ImportTable.partitionKeyMetadataKey] = request.parameters["partition_by"]
        return try ArrowRecordBatch(
            schema: ArrowSchema(fields, metadata: metadata), columns: columns)
    }
}
