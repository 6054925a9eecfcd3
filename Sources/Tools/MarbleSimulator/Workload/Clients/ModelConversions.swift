internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleJSON
internal import NIOCore

// Conversions between the model's values and the database's.

extension ModelColumn.Kind {
    var type: ArrowType {
        switch self {
        case .int32: .int32
        case .int64: .int64
        case .time: .timestamp(.microsecond, timezone: "UTC")
        case .null: .null
        }
    }
}

extension ModelColumn {
    private static let defaultKey: String = "marble.default"

    init(_ field: ArrowField) {
        self.init(
            field.name, Kind.allCases.first { $0.type == field.type } ?? .null,
            isNullable: field.nullable,
            default: field.metadata[Self.defaultKey].flatMap(ModelDefault.init))
    }

    var field: ArrowField {
        var field = ArrowField(name, kind.type, nullable: isNullable)
        field.metadata[Self.defaultKey] = defaultValue?.rawValue
        return field
    }
}

extension ModelDefinition {
    /// Longer than a run, and short enough for the most frequent expiry.
    static let retention: String = "10 minutes"

    static func watermarkOptions(on column: String) -> [(name: String, value: String)] {
        [("watermark_column", column), ("watermark_delay", "1 second"), ("idle_after", "1 second")]
    }

    init(_ table: DatabaseState.TableOutline) {
        let options: TableOptions = table.options
        self.init(
            columns: table.schema.fields.map(ModelColumn.init), isKeyed: !table.primaryKey.isEmpty,
            isPartitioned: table.partitionBy != nil
                && table.schema.metadata["marble.partition_by"] != nil,
            checks: options.checks.compactMap { ModelCheck(rawValue: $0.name) },
            uniqueNames: Set(options.unique.map(\.name)),
            indexNames: Set(options.indexes.map(\.name)),
            hasRetention: options.retention != nil,
            keptChangesSeconds: options.keepChanges?.components.seconds,
            addsColumns: options.addsColumns, hasVersions: options.versionColumn != nil,
            hasWatermark: options.watermark != nil)
    }

    var partitionKey: String { isKeyed ? names(["k"])[0] : "*" }

    /// The schema that creates the table.
    var schema: ArrowSchema {
        func list(_ items: [String]) -> String? {
            items.isEmpty ? nil : "[\(items.joined(separator: ", "))]"
        }
        var metadata: ArrowMetadata = [:]
        metadata["marble.partition_by"] = isPartitioned ? partitionKey : nil
        metadata["marble.checks"] = list(
            checks.map { #"{"name": "\#($0)", "expression": "\#($0.expression)"}"# })
        metadata["marble.unique"] = list(
            uniqueNames.sorted().map { #"{"name": "\#($0)", "columns": ["k", "u"]}"# })
        metadata["marble.indexes"] = list(
            indexNames.sorted().map { #"{"name": "\#($0)", "columns": ["a"]}"# })
        metadata["marble.retention"] = hasRetention ? Self.retention : nil
        metadata["marble.retention_column"] = hasRetention ? "t" : nil
        metadata["marble.keep_changes"] = keptChangesSeconds.map { "\($0) seconds" }
        metadata["marble.version_column"] = hasVersions ? "b" : nil
        for (name, value) in Self.watermarkOptions(on: "t") where hasWatermark {
            metadata["marble.\(name)"] = value
        }
        metadata["marble.add_columns"] = addsColumns ? "true" : nil
        return ArrowSchema(columns.map(\.field), metadata: metadata)
    }
}

extension ArrowRecordBatch {
    init(_ rows: [ModelRow], columns: [ModelColumn]) {
        var builder = ArrowRecordBatchBuilder(schema: ArrowSchema(columns.map(\.field)))
        for (position, column) in columns.enumerated() {
            for row in rows {
                builder.columns[position].append(row[column.role].map(ArrowValue.int) ?? .null)
            }
        }
        self = builder.finish()
    }

    /// Without the columns that a change stream adds.
    var modelRows: [ModelRow] {
        var rows = [ModelRow](repeating: [:], count: rowCount)
        for (field, values) in zip(schema.fields, columns) where !field.name.hasPrefix("_") {
            let role: String = ModelColumn(field.name).role
            for row in rows.indices {
                if case .int(let value) = values.value(at: row) { rows[row][role] = value }
            }
        }
        return rows
    }
}

extension DatabaseState {
    /// Without materialized views.
    var modelOutlines: [TableOutline] {
        outlines.filter { objects.materializedViews.owner(of: $0.name) == nil }
    }

    /// Includes the shards on other nodes.
    func modelRows(of table: String, where condition: String? = nil, on engine: Engine) async throws
        -> [ModelRow]
    {
        var request: ScanRequest = ScanRequest(table: table)
        (request.condition, request.isUnordered) = (condition, true)
        var rows: [ModelRow] = []
        if let remote, remote.hasShards(of: table) {
            try await remote.scan(request) { rows += $0.modelRows }
        }
        let scan: TableScan = try engine.node.database.reader.scan(request, of: self)
        while let batch = try scan.next() { rows += batch.modelRows }
        return rows
    }
}

extension TableWrite {
    init(_ batch: ModelBatch, to table: String) {
        guard let operation = RowOperation(rawValue: batch.operation.rawValue) else {
            preconditionFailure("only a stream can merge")
        }
        self.init(
            table: table, operation: operation,
            rows: ArrowRecordBatch(batch.rows, columns: batch.columns))
    }
}

extension StreamMessage {
    /// A number in the JSON of its metadata.
    func number(_ key: String) throws -> UInt64? {
        guard appMetadata.readableBytes > 0 else { return nil }
        var members = try JSONObjectReader(
            JSONValue(parsing: appMetadata, subject: key), subject: key)
        return try members.count(key).map { UInt64($0) }
    }
}
