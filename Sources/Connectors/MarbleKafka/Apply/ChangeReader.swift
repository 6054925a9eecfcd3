internal import MarbleArrow
internal import MarbleFiles

/// Interprets one batch of messages: values, tombstones, and Debezium's change events.
final class ChangeReader {
    /// What Debezium sends instead of an unchanged large value, for text, bytes, arrays and hstore.
    private static let placeholders: [[UInt8]] = [
        #""__debezium_unavailable_value""#, #""X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==""#,
        #"["__debezium_unavailable_value"]"#,
        #"["X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="]"#,
        #"["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]"#,
        "[" + "__debezium_unavailable_value".utf8.map { String($0) }.joined(separator: ",") + "]",
        #"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#,
        #""{\"__debezium_unavailable_value\":\"__debezium_unavailable_value\"}""#,
    ].map { Array($0.utf8) }

    /// A table has no room for more columns.
    private static let mapKeyCountMax: Int = 1000

    private let batch: MessageBatch
    private let payloads: PayloadDecoder
    private let isDebezium: Bool
    private let metadata: [MetadataColumn]
    private let partitionCount: Int
    /// Whether the first change event determines the primary key.
    private var adoptsKey: Bool
    private var result: ChangeSet = ChangeSet()
    private var current: Int = 0
    private let row: Destination
    /// The destination of a message's value.
    private let whole: Destination
    /// Those whose types are in the result. They are retained, so that their identifiers stay unique.
    private var readers: [ObjectIdentifier: any TypedReader] = [:]
    private var keyFields: [ArrowField] = []
    /// The columns of a table that can gain fields; otherwise nil.
    private let extensible: [ArrowField]?
    private var mustDivide: Bool = false

    /// Nil if the batch must be divided, because its rows are too large, or a field is renamed before it has a column.
    static func read(
        _ batch: MessageBatch, _ payloads: PayloadDecoder, _ options: KafkaOptions,
        _ table: TableDefinition?, partitionCount: Int
    ) async throws -> ChangeSet? {
        try await blocking {
            try ChangeReader(
                batch, payloads: payloads, options: options, table: table,
                partitionCount: partitionCount
            ).read()
        }
    }

    private init(
        _ batch: MessageBatch, payloads: PayloadDecoder, options: KafkaOptions,
        table: TableDefinition?, partitionCount: Int
    ) {
        (self.batch, self.payloads, self.partitionCount) = (batch, payloads, partitionCount)
        isDebezium = options.envelope == .debezium
        metadata =
            MetadataColumn.allCases.filter(options.metadata.contains)
        row = Destination(row: table)
        // Only the key of the old row is used, so its other values need not fit.
        let old = Dictionary(
            (table?.keyNames ?? []).map { [row] in ($0.lowercased(), row[$0]) }
        ) { first, _ in first }
        whole =
            isDebezium
            ? Destination(members: ["before": Destination(members: old), "after": row]) : row
        let isFixed = table.map { !$0.addsColumns || options.ignoresUnknownFields } ?? false
        extensible = isFixed ? nil : table?.schema.fields ?? []
        adoptsKey = table == nil && options.key.isEmpty
        result.key = table?.keyNames ?? options.key
        result.declared = metadata.map { ArrowField($0.name, $0.type) }
    }

    private func read() throws -> ChangeSet? {
        try batch.bytes.withUnsafeBytes { bytes in
            for (index, message) in batch.messages.enumerated() {
                guard result.text.bytes.count < RowText.byteCountMax / 2 else { return nil }
                current = index
                do {
                    guard !message.isTruncated else {
                        throw FileError(
                            "the message exceeds \(MessageBatch.partByteCountMax >> 20) MiB; only its beginning is stored"
                        )
                    }
                    try read(message, in: bytes)
                } catch let error as FileError {
                    result.rejections[index] = error.message
                    while result.changes.last?.message == index { result.changes.removeLast() }
                }
            }
            return mustDivide ? nil : result
        }
    }

    private func read(_ message: MessageBatch.Message, in bytes: Bytes) throws {
        func payload(_ range: Range<Int>?, _ header: Range<Int>?) -> Payload? {
            range.map {
                Payload(
                    bytes: Bytes(rebasing: bytes[$0]),
                    header: header.map { Bytes(rebasing: bytes[$0]) })
            }
        }
        if case .rejected(let reason) = message.restriction { throw FileError(reason) }
        // The event has named the row, whereas the key can have any format and content.
        if let event = payload(message.precedingValue, message.valueSchema), try isDelete(event) {
            return
        }
        let key = payload(message.key, message.keySchema)
        guard let value = payload(message.value, message.valueSchema) else {
            return try readTombstone(key)
        }
        try payloads.withValue(value, for: whole) { json, reader in
            if let reader { try declare(reader, json) }
            // Kafka Connect can wrap a null value.
            if json.elementsEqual("null".utf8), isDebezium || value.bytes.first == UInt8(ascii: "{")
            {
                return try readTombstone(key)
            }
            try isDebezium
                ? readEvent(JSONMessage.members(of: json), key: key) : upsert(json, key: key)
        }
    }

    private func isDelete(_ event: Payload) throws -> Bool {
        do {
            return try payloads.withValue(event, for: .unknown) { json, _ in
                try JSONMessage.members(of: json)["op"].flatMap(JSONMessage.string) == "d"
            }
        } catch is FileError { return false }
    }

    private func declare(_ reader: any TypedReader, _ json: Bytes) throws {
        switch reader.root.type {
        case .struct:
            guard readers.updateValue(reader, forKey: ObjectIdentifier(reader)) == nil else {
                return
            }
            let aliased = reader.aliasedRoot(for: whole)
            if let aliased, current > 0, let extended, reader.aliasedRoot(for: extended) != aliased
            {
                mustDivide = true
            }
            if reader is JSONSchemaReader { result.hasOpenObjects = true }
            let fields = (aliased ?? reader.root).type.children
            declare(isDebezium ? fields.first { $0.name == "after" }?.type.children ?? [] : fields)
        case .map(let entries, _) where !isDebezium && result.declared.count < Self.mapKeyCountMax:
            let type = entries.type.children[1].type
            declare(
                try JSONMessage.members(of: json).prefix(Self.mapKeyCountMax).map {
                    ArrowField($0.name, type)
                })
        default: break
        }
    }

    /// The destination of a value once the table has the fields of the preceding messages.
    private var extended: Destination? {
        guard let extensible else { return nil }
        let fields = StreamWidening(addsFields: true).merge(extensible, result.declared)
        let row = Destination(row: TableDefinition(ArrowSchema(fields), keyNames: []))
        return isDebezium ? Destination(members: ["before": whole["before"], "after": row]) : row
    }

    private func declare(_ fields: [ArrowField]) {
        result.declared = StreamWidening(addsFields: true).merge(result.declared, fields)
    }

    /// Also declares the types that the key's schema has for `columns`.
    private func withKey<Result>(
        _ key: Payload?, columns: [String], _ body: ([JSONMessage.Member]) throws -> Result
    ) throws -> Result {
        try payloads.withKey(key, columns: columns, of: row) { members, fields in
            if !columns.isEmpty, !fields.isEmpty, fields != keyFields {
                keyFields = fields
                let names = columns.map { $0.lowercased() }
                declare(fields.filter { names.contains($0.name.lowercased()) })
            }
            return try body(members)
        }
    }

    private func readTombstone(_ key: Payload?) throws {
        // Debezium's tombstone repeats a delete event, unless compaction has removed that event.
        guard try delete(key: key) || isDebezium else { throw missingKey("a tombstone") }
    }

    private func readEvent(_ event: [JSONMessage.Member], key: Payload?) throws {
        let operation: String? = event["op"].flatMap(JSONMessage.string)
        if adoptsKey, ["c", "r", "u", "d"].contains(operation) {
            result.key = try withKey(key, columns: []) { $0.map(\.name) }
            adoptsKey = false
        }
        let before: [JSONMessage.Member] = try event["before"].map(JSONMessage.members) ?? []
        switch (operation, event["after"]) {
        case ("c", let after?), ("r", let after?), ("u", let after?):
            guard operation != "u" || !result.key.isEmpty else { throw missingKey("an update") }
            let row: [JSONMessage.Member] = try JSONMessage.members(of: after)
            for member in row
            where Self.placeholders.contains(where: { $0.elementsEqual(member.value) }) {
                throw FileError(
                    "Debezium omitted the unchanged value of \"\(member.name)\"; set REPLICA IDENTITY FULL on the upstream table"
                )
            }
            if operation == "u" { try requireOldKey(before, key: key) }
            if result.key.contains(where: { before[$0].map(Array.init) != row[$0].map(Array.init) })
            {
                _ = delete(before)
            }
            try upsert(after, key: key)
        case ("d", _):
            guard try delete(before) || delete(before, completedBy: key) else {
                throw missingKey("a delete")
            }
        case ("t", _):
            guard partitionCount == 1 else {
                throw FileError(
                    "a truncate event can't be ordered among the events of other partitions; delete the rows yourself"
                )
            }
            result.truncations.append(current)
        default:
            throw FileError(
                "the message is not a Debezium change event: it needs \"op\" c, r or u with \"after\", or d or t; for flattened events, omit --envelope"
            )
        }
    }

    /// Otherwise an update of the table's key would leave the old row. Debezium never updates the message's own key.
    private func requireOldKey(_ before: [JSONMessage.Member], key: Payload?) throws {
        let missing: [String] = result.key.filter { name in
            before[name] == nil && !metadata.contains { $0.name == name }
        }
        guard !missing.isEmpty else { return }
        let name: String?
        do {
            name = try withKey(key, columns: result.key) { found in
                missing.first { found[$0] == nil }
            }
        } catch is FileError {
            // A key that can't be decoded is trusted like a scalar one.
            name = result.key.count == 1 ? nil : missing.first
        }
        guard let name else { return }
        throw FileError(
            "the update lacks the old value of key column \"\(name)\"; set REPLICA IDENTITY FULL on the upstream table"
        )
    }

    private func missingKey(_ subject: String) -> FileError {
        FileError(
            result.key.isEmpty
                ? "\(subject) requires a table with a primary key"
                : "\(subject) requires a message key with \(result.key.joined(separator: ", "))")
    }

    /// Key columns that the row lacks come from the message's key.
    private func upsert(_ row: Bytes, key: Payload?) throws {
        let start: Int = result.text.bytes.count
        let isComplete: Bool = metadata.isEmpty && (key == nil || result.key.isEmpty)
        let members: [JSONMessage.Member] = isComplete ? [] : try JSONMessage.members(of: row)
        if isComplete || metadata.isEmpty && result.key.allSatisfy({ members[$0] != nil }) {
            result.text.append(raw: row)
        } else {
            let missing: [String] = result.key.filter { name in
                members[name] == nil && !metadata.contains { $0.name == name }
            }
            result.text.append(raw: "{")
            try withKey(missing.isEmpty ? nil : key, columns: result.key) { found in
                result.text.append(
                    members: missing.compactMap { name in found[name].map { (name, $0) } })
            }
            result.text.append(
                members: missing.isEmpty ? members : members.filter { !missing.contains($0.name) })
            closeRow(with: metadata)
        }
        add(from: start, isDelete: false)
    }

    /// False if the key lacks a column of the primary key.
    private func delete(key: Payload?) throws -> Bool {
        let isRaw: Bool = result.key.allSatisfy { name in metadata.contains { $0.name == name } }
        return try withKey(isRaw ? nil : key, columns: result.key, delete)
    }

    private func delete(_ before: [JSONMessage.Member], completedBy key: Payload?) throws -> Bool {
        // A column that is null in the old row is not the upstream's key, so a scalar message key is not its value.
        let names = result.key.map { $0.lowercased() }
        let needsNames = before.contains { names.contains($0.name.lowercased()) }
        return try withKey(key, columns: needsNames ? [] : result.key) { delete($0 + before) }
    }

    private func delete(_ row: [JSONMessage.Member]) -> Bool {
        let own: [MetadataColumn] = metadata.filter {
            [.key, .partition].contains($0) && result.key.contains($0.name)
        }
        let members: [JSONMessage.Member] = result.key.compactMap { name in
            row[name].map { (name, $0) }
        }
        guard !result.key.isEmpty, members.count + own.count == result.key.count else {
            return false
        }
        let start: Int = result.text.bytes.count
        result.text.append(raw: "{")
        result.text.append(members: members)
        closeRow(with: own)
        add(from: start, isDelete: true)
        return true
    }

    private func closeRow(with columns: [MetadataColumn]) {
        for column in columns {
            result.text.append(name: column.name)
            result.text.append(column.value(of: batch.messages[current], in: batch), column.type)
        }
        result.text.append(raw: "}")
    }

    private func add(from start: Int, isDelete: Bool) {
        guard batch.messages[current].restriction != (isDelete ? .onlyUpsert : .onlyDelete) else {
            return
        }
        result.changes.append(
            ChangeSet.Change(
                message: current, isDelete: isDelete, text: start..<result.text.bytes.count))
    }
}
