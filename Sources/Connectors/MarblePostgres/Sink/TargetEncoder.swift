internal import MarbleArrow
internal import MarbleConnector
internal import MarblePostgresValues
internal import NIOCore

/// Encodes rows for a target's columns, and names them in errors.
struct TargetEncoder {
    private let table: SinkTable
    private let rowEncoder: RowEncoder
    private let keyEncoder: RowEncoder

    private static let shownLengthMax: Int = 200

    init(_ table: SinkTable) {
        self.table = table
        rowEncoder = RowEncoder(columns: table.columns.map(\.encoder))
        keyEncoder = RowEncoder(columns: (table.key ?? []).map { table.columns[$0].encoder })
    }

    /// A `DataRow` for each row.
    func values(of rows: ArrowRecordBatch) throws -> ByteBuffer {
        do { return try encoded(rows) } catch let error as WireError {
            for row in 0..<rows.rowCount {
                do { _ = try encoded(rows.slice(offset: row, length: 1)) } catch let own
                    as WireError
                {
                    throw ConnectorError(
                        "\(name(ofRow: row, in: rows)): \(own.message)\(SinkPlan.rowRemedy)")
                }
            }
            throw error
        }
    }

    /// The same for the key's columns; nil if there is no key.
    func keys(of rows: ArrowRecordBatch) throws -> ByteBuffer? {
        guard let key = table.key else { return nil }
        var keys = ByteBuffer()
        if !key.isEmpty { try keyEncoder.write(rows.select(key), to: &keys) }
        return keys
    }

    /// The columns by which an error names a row.
    var namingColumns: [Int] {
        table.key.flatMap { $0.isEmpty ? nil : $0 } ?? Array(table.columns.indices)
    }

    func name(ofRow row: Int, in rows: ArrowRecordBatch) -> String {
        name(
            ofRowWith: namingColumns.map { place in
                let value = rows.select([place]).slice(offset: row, length: 1)
                var message = ByteBuffer()
                try? RowEncoder(value.schema, formats: [], style: TextStyle()).write(
                    value, to: &message)
                var field = message.readDataRow()
                guard let length = field.readInteger(as: Int32.self) else { return "?" }
                return length < 0 ? "null" : String(buffer: field)
            })
    }

    /// - Parameter texts: the values of `namingColumns`.
    func name(ofRowWith texts: [String]) -> String {
        func list(_ items: [String]) -> String {
            let text = String(
                items.joined(separator: ", ").unicodeScalars.prefix(Self.shownLengthMax + 1).map {
                    $0.properties.generalCategory == .control ? "\u{FFFD}" : Character($0)
                })
            return text.count > Self.shownLengthMax ? text.dropLast() + "…" : text
        }
        return
            "the row (\(list(namingColumns.map { table.columns[$0].name })))=(\(list(texts))) was rejected"
    }

    private func encoded(_ rows: ArrowRecordBatch) throws -> ByteBuffer {
        var messages = ByteBuffer()
        try rowEncoder.write(rows, to: &messages)
        guard table.columns.contains(where: { $0.lengthMax != nil || $0.declaredElementOID != nil })
        else { return messages }
        var position = 0
        for _ in 0..<rows.rowCount {
            // The header of a `DataRow`.
            position += 7
            for column in table.columns {
                try fitValue(at: &position, in: &messages, to: column, isArray: column.isArray)
            }
        }
        return messages
    }

    /// PostgreSQL would silently cut trailing spaces from a string that is too long.
    private func fitValue(
        at position: inout Int, in bytes: inout ByteBuffer, to column: SinkColumn, isArray: Bool
    ) throws {
        let start = position + 4
        position = start + max(Int(bytes.getInteger(at: position, as: Int32.self) ?? 0), 0)
        if isArray, let oid = column.declaredElementOID, position > start {
            bytes.setInteger(oid, at: start + 8)
            var element = start + 12 + 8 * Int(bytes.getInteger(at: start, as: Int32.self) ?? 0)
            while element < position {
                try fitValue(at: &element, in: &bytes, to: column, isArray: false)
            }
        } else if let limit = column.lengthMax, position - start > limit,
            let text = bytes.viewBytes(at: start, length: position - start),
            text.count(where: { $0 & 0xC0 != 0x80 }) > limit
        {
            throw WireError(
                .programLimitExceeded,
                "the value of column \(column.name.identifier) is too long for \(column.typeName)")
        }
    }
}
