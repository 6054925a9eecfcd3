package import MarbleArrow
package import NIOCore

/// What a node has to know about a command that creates a table.
package struct TableCreation: Sendable {
    package let name: String
    package let schema: ArrowSchema
    package let isPartitioned: Bool
    /// The keys of the schema's metadata that look like table options, but aren't.
    package let unknownOptions: [String]

    private static let options =
        [
            Table.primaryKeyMetadataKey, PartitionKey.metadataKey, StreamDivider.optionKey,
        ] + TableOptions.Name.allCases.map(\.metadataKey)

    /// Nil for any other command.
    package init?(command payload: ByteBuffer) {
        let code = payload.getInteger(
            at: payload.readerIndex + CommandFormat.operationOffset, as: UInt8.self)
        guard let operation = code.flatMap(CommandOperation.init(rawValue:)),
            [
                .createTable, .createPartitionedTable, .createTableWithOptions,
                .createTableWithConstraints,
            ].contains(operation),
            case .createTable(let command)? = try? CommandDecoder.decode(payload),
            let (schema, _) = try? TableDefinition.decodeSchema(command.schemaMessage, subject: "")
        else { return nil }
        name = command.name
        self.schema = schema
        isPartitioned = command.partitioning != nil
        unknownOptions = schema.metadata.entries.map(\.key).filter {
            $0.utf8.starts(with: "marble.".utf8) && !Self.options.contains($0)
        }
    }

    /// Whether a schema message has one of the `TableOptions`.
    package static func asksForOptions(_ schemaMessage: ByteBuffer) -> Bool {
        let decoded = try? TableDefinition.decodeSchema(schemaMessage, subject: "")
        return decoded.map { !TableOptions.texts(in: $0.0.metadata).isEmpty } ?? false
    }

    /// Whether a schema message declares constraints, indexes or types.
    package static func asksForConstraints(_ schemaMessage: ByteBuffer) -> Bool {
        let decoded = try? TableDefinition.decodeSchema(schemaMessage, subject: "")
        return TableOptions.Name.allCases.contains {
            $0.isSQLObject && decoded?.0.metadata[$0.metadataKey] != nil
        }
    }

    /// Whether a schema message has the option that partitions a table.
    package static func asksForPartitions(_ schemaMessage: ByteBuffer) -> Bool {
        let decoded = try? TableDefinition.decodeSchema(schemaMessage, subject: "")
        return decoded?.0.metadata[PartitionKey.metadataKey] != nil
    }
}
