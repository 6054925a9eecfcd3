internal import MarbleArrow
internal import MarbleSink

/// Writes Debezium's change events.
struct DebeziumEnvelope {
    private let record: RecordEncoder
    private let isAvro: Bool
    private let names: [String]
    private let jsonSource: String

    init(_ record: RecordEncoder, isAvro: Bool, sink: String, table: String) {
        (self.record, self.isAvro, names) = (record, isAvro, ["marbledb", sink, table])
        jsonSource =
            #","source":{"connector":"marbledb","name":\#(JSONText.quoted(sink)),"table":\#(JSONText.quoted(table)),"index":"#
    }

    /// - Parameter row: the schema of the record `Value` in the namespace.
    static func avroSchema(row: String, namespace: String) -> String {
        let time = #"{"name":"ts_ms","type":["null","long"],"default":null}"#
        return """
            {"type":"record","name":"\(namespace).Envelope","fields":[\
            {"name":"before","type":["null",\(row)],"default":null},\
            {"name":"after","type":["null","\(namespace).Value"],"default":null},\
            {"name":"source","type":{"type":"record","name":"marbledb.Source","fields":[\
            {"name":"connector","type":"string"},{"name":"name","type":"string"},\
            {"name":"table","type":"string"},{"name":"index","type":"long"},\(time)]}},\
            {"name":"op","type":"string"},\(time)]}
            """
    }

    func append(_ rows: SinkRows, _ row: Int, to buffer: MessageBuffer, appendRow: () -> Void)
        throws
    {
        func syntax(_ json: String) { if !isAvro { buffer.append(text: json) } }
        func number(_ value: Int64) {
            isAvro ? buffer.append(zigzag: value) : buffer.append(decimal: value)
        }
        func optional(_ isPresent: Bool, _ body: () throws -> Void) rethrows {
            if isAvro { buffer.append(byte: isPresent ? AvroEncoding.present : AvroEncoding.null) }
            if isPresent { try body() } else { syntax("null") }
        }
        func time() {
            syntax(#","ts_ms":"#)
            optional(!rows.commitTimes.isNull(row)) {
                number(rows.commitTimes.int64(at: row) / 1000)
            }
            syntax("}")
        }
        let operation = rows.operations[row]
        syntax(#"{"before":"#)
        if operation == .update, let previous = rows.previous {
            try optional(!previous.isNull(row)) {
                try record.append(struct: previous, row, to: buffer)
            }
        } else {
            optional(operation.isRemoval, appendRow)
        }
        syntax(#","after":"#)
        optional(!operation.isRemoval, appendRow)
        syntax(jsonSource)
        for name in names where isAvro { AvroEncoding.append(string: name, to: buffer) }
        number(Int64(clamping: rows.indexes.uint64(at: row)))
        time()
        syntax(#","op":""#)
        if isAvro { buffer.append(zigzag: 1) }
        buffer.append(ascii: Self.letter(operation))
        syntax("\"")
        time()
    }

    private static func letter(_ operation: SinkOperation) -> Unicode.Scalar {
        switch operation {
        case .snapshot: "r"
        case .insert: "c"
        case .update: "u"
        case .delete, .expire: "d"
        }
    }
}
