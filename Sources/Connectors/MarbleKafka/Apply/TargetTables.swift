internal import MarbleArrow
internal import MarbleClient
internal import MarbleConnector
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleQuery

/// Checks, creates and extends the tables of a source.
struct TargetTables: Sendable {
    let target: ConnectorClient
    let options: KafkaOptions

    var errors: ErrorTable { ErrorTable(target: target, options: options) }

    /// Nil if the table doesn't exist yet.
    func definition(mustExist: Bool) async throws -> TableDefinition? {
        if let schema = try await target.schema(of: options.table) {
            return TableDefinition(schema, keyNames: try await key())
        }
        guard mustExist else { return nil }
        throw ConnectorError(
            "table \"\(options.table)\" was dropped or renamed; create it again to continue, or start over with --remove"
        )
    }

    /// A table's schema doesn't always name its primary key.
    private func key() async throws -> [String] {
        let map: JSONValue = try await JSONValue(
            parsing: target.client.result(
                of: "shard_map", JSONWriter.object { $0.member("table", options.table) }),
            subject: "the shard map")
        return map["primary_key"]?.arrayValue?.compactMap(\.stringValue) ?? []
    }

    /// Finds the problems that would reject every message.
    func check(mustExist: Bool) async throws {
        if let table = try await definition(mustExist: mustExist) {
            guard
                options.key.isEmpty
                    || Set(options.key.map { $0.lowercased() })
                        == Set(table.keyNames.map { $0.lowercased() })
            else {
                throw ConnectorError(
                    "table \"\(options.table)\" has another primary key; omit --key, or use a new table"
                )
            }
            let missing: [ArrowField] = MetadataColumn.allCases
                .filter { options.metadata.contains($0) && !table.metadataColumns.contains($0) }.map
            { ArrowField($0.name, $0.type) }
            if let field = missing.first, !table.addsColumns {
                throw ConnectorError(
                    "table \"\(options.table)\" has no column \(field.name); add it, or remove it from --metadata"
                )
            }
            try await add(missing, to: table)
        } else {
            try await checkNoOtherSpelling(of: options.table, flag: "--table")
        }
        try await createErrorTable()
    }

    /// Returns the table's schema.
    @discardableResult
    func createErrorTable() async throws -> ArrowSchema {
        if let schema = try await target.schema(of: options.errorTable) {
            guard ErrorTable.requiredFields.allSatisfy({ schema.index(of: $0.name) != nil }) else {
                throw ConnectorError(
                    "table \"\(options.errorTable)\" lacks the columns of an error table; choose another --error-table"
                )
            }
            return schema
        }
        try await checkNoOtherSpelling(of: options.errorTable, flag: "--error-table")
        _ = try await target.client.put(.empty(ErrorTable.schema), to: .path([options.errorTable]))
        return ErrorTable.schema
    }

    /// Throws if SQL resolves the name of a table that is to be created to an existing one.
    private func checkNoOtherSpelling(of name: String, flag: String) async throws {
        guard let existing = try await TableLookup(target.client).existingName(for: name),
            existing != name
        else { return }
        throw ConnectorError(
            "table \"\(name)\" would be created beside \"\(existing)\", which has the same name in SQL; specify \"\(existing)\" or another name with \(flag)"
        )
    }

    func add(_ fields: [ArrowField], to table: TableDefinition) async throws {
        _ = try await target.client.put(
            .empty(ArrowSchema(table.schema.fields + fields)), to: .path([options.table]))
    }

    func create(_ fields: [ArrowField], key: [String]) async throws {
        let names: [String] = try key.map { name in
            guard let field = fields.first(where: { $0.name.lowercased() == name.lowercased() })
            else {
                throw ConnectorError(
                    "the first messages have no field \"\(name)\" for the primary key; correct --key, or create the table"
                )
            }
            return field.name
        }
        var metadata: ArrowMetadata = [
            TableDefinition.addColumnsOption: "true", TableDefinition.sqlTypesOption: "true",
        ]
        if !names.isEmpty {
            metadata[ImportTable.primaryKeyMetadataKey] = names.joined(separator: ",")
        }
        do {
            _ = try await target.client.put(
                .empty(ArrowSchema(fields, metadata: metadata)), to: .path([options.table]))
        } catch {
            // Another copy of the command may have inferred other types.
            guard try await definition(mustExist: false) == nil else { return }
            let failure: ConnectorError = ConnectorError(classifying: error)
            throw ConnectorError(
                "table \"\(options.table)\" can't be created: \(failure)",
                isTransient: failure.isTransient)
        }
    }
}

extension String {
    var identifier: String { quoted(with: UInt8(ascii: "\"")) }
    var literal: String { quoted(with: UInt8(ascii: "'")) }
}
