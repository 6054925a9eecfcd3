import MarbleArrow
import MarbleArrowNIO
import MarbleJSON
import MarbleReplication
import MarbleStore
import NIOCore

/// What a table is to be: checked completely when it is made.
struct TableDefinition {
    static let nameByteCountMax = 255
    static let columnNameByteCountMax = 1024
    static let keyColumnCountMax = 16

    let name: String
    let schema: ArrowSchema
    /// A bare Arrow message.
    let schemaMessage: ByteBuffer
    let primaryKey: [String]
    let keyPositions: [Int]
    let partitioning: Partitioning?
    let options: TableOptions

    /// - Parameters:
    ///   - schemaMessage: an Arrow schema message, bare or encapsulated.
    ///   - primaryKey: the key's columns; nil to take them from the schema's metadata, if it has any.
    ///   - options: replace those in the schema's metadata.
    init(
        name: String, schemaMessage: ByteBuffer, primaryKey: [String]?,
        partitioning: Partitioning? = nil, options: TableOptions = TableOptions()
    ) throws(DatabaseError) {
        try Self.check(name: name)
        let (given, message) = try Self.decodeSchema(schemaMessage, subject: "table \"\(name)\"")
        self.name = name
        // Tables hold the values of dictionaries, not their numbers: see `TableWriter`.
        schema = options.shown(in: given.withoutDictionaries)
        self.options = options
        let isAsGiven = !given.hasDictionaries && schema.metadata == given.metadata
        self.schemaMessage = isAsGiven ? message : ByteBuffer(bytes: ArrowIPC.encodeSchema(schema))
        let key = primaryKey ?? Self.primaryKey(inMetadataOf: schema) ?? []
        let positions = try Self.positions(of: key, in: schema, table: name)
        keyPositions = positions
        self.partitioning = partitioning
        if let partitioning {
            guard (1...ShardPool.countMax).contains(partitioning.shardCount),
                Int(partitioning.keyMask) >> positions.count == 0,
                (partitioning.keyMask == 0) == positions.isEmpty,
                partitioning.rowHash.map({ [schema] in
                    positions.isEmpty && RowHashRecord.fits($0, schema)
                }) != false
            else {
                throw DatabaseError(.dataLoss, "the partitioning of table \"\(name)\" is invalid")
            }
        }
        // The key may encode an accent differently than its column, and columns are looked up by their bytes.
        self.primaryKey = positions.map { [schema] in schema.fields[$0].name }
        try TableIndexes.check(self)
        try options.check(primaryKey: self.primaryKey, table: name)
    }

    /// What a client asks for. Columns of views may be in the primary key: they are kept as plain text and
    /// binary, which take less room and can be sorted.
    ///
    /// - Parameter hasAllKeys: whether all nodes take keys of all types that have an order.
    init(
        proposed name: String, schemaMessage: ByteBuffer, primaryKey: [String]?, hasAllKeys: Bool
    ) throws(DatabaseError) {
        try Self.check(name: name)
        let (given, _) = try Self.decodeSchema(schemaMessage, subject: "table \"\(name)\"")
        var fields = given.withoutDictionaries.fields
        try Self.checkNames(of: fields, table: name)
        let key = primaryKey ?? Self.primaryKey(inMetadataOf: given) ?? []
        // A result's warnings are about its read, and not about the table that a client creates from it.
        var metadata = given.metadata
        var hasChanged = metadata["marble.notices"].take() != nil
        for position in fields.indices where key.contains(fields[position].name) {
            switch fields[position].type {
            case .utf8View: fields[position].type = .utf8
            case .binaryView: fields[position].type = .binary
            case .decimal32, .decimal64, .decimal256, .duration:
                guard !hasAllKeys else { continue }
                throw DatabaseError(
                    .failedPrecondition,
                    "table \"\(name)\": a key of type \(fields[position].type) needs all nodes to run this version; "
                        + "upgrade the others", reason: .upgradeRequired)
            default: continue
            }
            hasChanged = true
        }
        let message =
            hasChanged
            ? ByteBuffer(
                bytes: ArrowIPC.encodeSchema(ArrowSchema(fields, metadata: metadata)))
            : schemaMessage
        try self.init(name: name, schemaMessage: message, primaryKey: primaryKey)
    }

    /// Why a name can't be that of a table or catalog object; nil if it can.
    static func flaw(ofName name: String) -> String? {
        if name.isEmpty {
            "it is empty"
        } else if name.utf8.count > nameByteCountMax {
            "it has \(name.utf8.count) bytes, the limit is \(nameByteCountMax)"
        } else if name.unicodeScalars.contains(where: {
            $0.properties.generalCategory == .control
        }) {
            "it has control characters"
        } else if name == "system" {
            "it is reserved"
        } else {
            nil
        }
    }

    static func check(name: String) throws(DatabaseError) {
        guard let flaw = flaw(ofName: name) else { return }
        throw DatabaseError(
            .invalidArgument,
            "\(JSONValue.quoted(String(name.prefix(64)))) can't be a table's name: \(flaw); "
                + "choose another one")
    }

    /// Checks the names of new columns and of their nested fields. Only proposals are checked: stored tables may have longer names.
    static func checkNames(of fields: [ArrowField], table: String) throws(DatabaseError) {
        for field in fields {
            guard field.name.utf8.count <= columnNameByteCountMax else {
                let start = JSONValue.quoted(String(field.name.unicodeScalars.prefix(64)))
                throw DatabaseError(
                    .invalidArgument,
                    "table \"\(table)\": the column name that begins with \(start) has \(field.name.utf8.count) bytes, and the limit is \(columnNameByteCountMax); use a shorter name"
                )
            }
            try checkNames(of: field.type.children, table: table)
        }
    }

    /// Reads a schema message, bare or encapsulated, and returns it with the bare message.
    static func decodeSchema(
        _ message: ByteBuffer, subject: String
    ) throws(DatabaseError) -> (ArrowSchema, ByteBuffer) {
        let isEncapsulated =
            message.getInteger(
                at: message.readerIndex, endianness: .little, as: UInt32.self) == .max
        do throws(ArrowError) {
            if isEncapsulated {
                let schema = try ArrowIPC.decodeEncapsulatedSchema(ArrowBuffer(message))
                return (schema, ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)))
            }
            let decoded = try ArrowIPC.decodeMessage(header: ArrowBuffer(message))
            if case .schema(let schema) = decoded { return (schema, message) }
        } catch {
            throw DatabaseError(error, in: subject)
        }
        throw DatabaseError(
            .invalidArgument,
            "\(subject): expected an Arrow schema message, but received a record batch")
    }

    /// The key's columns as the schema's metadata names them; nil if it doesn't.
    static func primaryKey(inMetadataOf schema: ArrowSchema) -> [String]? {
        guard let text = schema.metadata[Table.primaryKeyMetadataKey] else { return nil }
        return text.split(separator: ",").map { part in
            var part = part
            while part.first == " " { part.removeFirst() }
            while part.last == " " { part.removeLast() }
            return String(part)
        }
    }

    private static func positions(
        of primaryKey: [String], in schema: ArrowSchema, table name: String
    ) throws(DatabaseError) -> [Int] {
        func refuse(_ flaw: String) -> DatabaseError { TableConstraints.refusal(name, flaw) }
        guard !schema.fields.isEmpty else { throw refuse("the schema has no columns") }
        // Stricter than `ExactText`, on purpose: people can't tell such names apart, and members of earlier
        // versions would refuse the table.
        var names: Set<String> = []
        for field in schema.fields where !names.insert(field.name).inserted {
            throw refuse("the schema has two columns \"\(field.name)\"; names must differ")
        }
        guard primaryKey.count <= keyColumnCountMax else {
            throw refuse(
                "a primary key has at most \(keyColumnCountMax) columns, not \(primaryKey.count)")
        }
        var positions: [Int] = []
        for column in primaryKey {
            guard let position = schema.fields.firstIndex(where: { $0.name == column }) else {
                throw refuse(
                    "the primary key's column \"\(column)\" is not in the schema, which has: "
                        + schema.fields.map(\.name).joined(separator: ", "))
            }
            let type = schema.fields[position].type
            guard type.canBeKey else {
                throw refuse(
                    "the primary key's column \"\(column)\" is of type \(type), which can't be a key; "
                        + "name columns of booleans, numbers, decimals, dates, times, timestamps, "
                        + "durations, text or binary")
            }
            guard !positions.contains(position) else {
                throw refuse("the primary key names column \"\(column)\" twice")
            }
            positions.append(position)
        }
        return positions
    }
}
