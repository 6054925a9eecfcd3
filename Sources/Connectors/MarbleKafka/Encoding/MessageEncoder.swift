internal import MarbleArrow
internal import MarbleConnector
internal import MarbleSink

/// Turns the changes of one stream into messages.
struct MessageEncoder {
    /// Few, because each row can repeat a large value of a dictionary.
    private static let groupRowCount: Int = 32

    let form: MessageForm
    /// Nil for the other envelopes.
    let appendRules: AppendRules?
    private let keyColumns: [Int]?
    private let valueColumns: [Int]
    private let key: RecordEncoder
    let value: RecordEncoder
    /// The schemas' IDs in Confluent's wire format; empty for JSON.
    private var headers: (key: [UInt8], value: [UInt8]) = ([], [])
    private let debezium: DebeziumEnvelope?

    /// - Parameter register: returns the ID of an Avro schema; nil for JSON.
    init(
        _ layout: SinkLayout, _ envelope: KafkaSinkOptions.Envelope, _ options: KafkaSinkOptions,
        register: ((_ schema: String, _ subject: String) throws -> UInt32)?
    ) throws {
        guard envelope == .append || layout.key != nil else {
            throw ConnectorError(
                "--envelope \(envelope) requires a key, but \"\(layout.table)\" has none; specify --key"
            )
        }
        let fields = layout.schema.fields
        let keyFields = (layout.key ?? []).map { fields[$0] }
        var signature = "(\(keyFields.map(Self.signature).joined(separator: ", ")))"
        if let register {
            func header(_ id: UInt32) -> [UInt8] {
                [0] + withUnsafeBytes(of: id.bigEndian) { Array($0) }
            }
            let namespace = "marbledb." + AvroEncoding.name(options.topic)
            let row = try AvroEncoding.record(fields, path: namespace + ".Value")
            let keyRecord = try AvroEncoding.record(keyFields, path: namespace + ".Key")
            (key, value) = (keyRecord.encoder, row.encoder)
            if layout.key != nil {
                let id = try register(keyRecord.schema, options.topic + "-key")
                headers.key = header(id)
                signature += " with schema \(id)"
            }
            let schema =
                envelope == .debezium
                ? DebeziumEnvelope.avroSchema(row: row.schema, namespace: namespace) : row.schema
            headers.value = header(try register(schema, options.topic + "-value"))
        } else {
            (key, value) = try (JSONEncoding.record(keyFields), JSONEncoding.record(fields))
        }
        (keyColumns, valueColumns) = (layout.key, Array(fields.indices))
        appendRules =
            envelope == .append
            ? AppendRules(
                ignoresDeletes: options.ignoresDeletes, appendsRewrites: options.appendsRewrites)
            : nil
        debezium =
            envelope == .debezium
            ? DebeziumEnvelope(
                value, isAvro: register != nil, sink: options.name, table: layout.table) : nil
        form = MessageForm(
            format: register == nil ? "json" : "avro", envelope: envelope,
            key: envelope == .append ? nil : signature,
            columnCount: fields.count, columnHash: MessageForm.hash(ofColumns: fields))
    }

    /// Omits what doesn't affect a value's JSON.
    static func signature(_ field: ArrowField) -> String {
        let type =
            switch field.encodedType {
            case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64,
                .decimal128(_, 0):
                "integer"
            case .decimal128(_, let scale): "decimal of scale \(scale)"
            case .utf8, .largeUtf8, .utf8View: "text"
            case .timestamp(_, let zone): zone == nil ? "timestamp" : "timestamptz"
            default: "\(field.encodedType)"
            }
        return "\(JSONText.quoted(field.name)) \(type)"
    }

    /// What all keys begin with.
    var keyPrefix: [UInt8] { headers.key + (key.fields.first?.prefix ?? key.suffix) }

    func encode(_ rows: SinkRows, into buffer: MessageBuffer, whenFull send: () throws -> Void)
        throws
    {
        try appendRules?.check(rows)
        var columns = EncodedColumns()
        for start in stride(from: 0, to: rows.count, by: Self.groupRowCount) {
            let group = start..<min(start + Self.groupRowCount, rows.count)
            try columns.encode(group, of: rows.rows.columns, with: value)
            for row in group { try add(row, of: rows, columns, to: buffer) }
            if buffer.isFull { try send() }
        }
    }

    private func add(
        _ row: Int, of rows: SinkRows, _ columns: EncodedColumns, to buffer: MessageBuffer
    ) throws {
        let isRemoval = rows.operations[row].isRemoval
        guard !isRemoval || form.envelope != .append else { return }
        let keyRange = keyColumns.map { positions in
            buffer.part {
                buffer.append(headers.key)
                columns.append(row, columns: positions, as: key, to: buffer)
            }
        }
        if form.envelope == .debezium || !isRemoval {
            func appendRow() { columns.append(row, columns: valueColumns, as: value, to: buffer) }
            let valueRange = try buffer.part {
                buffer.append(headers.value)
                guard let debezium else { return appendRow() }
                try debezium.append(rows, row, to: buffer, appendRow: appendRow)
            }
            buffer.add(key: keyRange, value: valueRange)
        }
        if isRemoval { buffer.add(key: keyRange, value: nil) }
    }
}
