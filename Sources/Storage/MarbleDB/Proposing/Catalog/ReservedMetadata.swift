package import MarbleArrow
import MarbleQuery

/// Refuses the metadata of a new definition that looks like a setting but isn't one, such as a misspelled option.
///
/// Only the leader applies this rule. Earlier releases stored such entries, so replicas still accept them.
package enum ReservedMetadata {
    private struct Unknown {
        var entry: ArrowMetadata.Entry
        /// Nil for the schema's own metadata.
        var column: String?
    }

    private static let prefix: String = "marble."

    private static let tableKeys: [String] =
        [
            Table.primaryKeyMetadataKey, TableConstraints.primaryKeyNameKey,
            PartitionKey.metadataKey, StreamDivider.optionKey,
        ] + TableOptions.Name.allCases.map(\.metadataKey)

    private static let columnKeys: [String] = [ColumnDefault.metadataKey, DeclaredType.metadataKey]

    /// The keys that the product sets in the schemas of tables, parameters and table files, from which clients create
    /// tables.
    private static let ownKeys: Set<String> = [
        ColumnIdentity.metadataKey, ColumnGeneration.metadataKey, CounterAdvance.metadataKey,
        "marble.named_types", "marble.number_scale", "marble.type", "marble.index",
        RowHashRecord.metadataKey,
    ]

    /// The known keys as `letters(of:)` spells them, also with the product's full name as their prefix.
    private static let lookalikes: Set<String> = Set(
        (tableKeys + columnKeys).flatMap { (key: String) -> [String] in
            let name: String = ReservedMetadata.letters(of: String(key.dropFirst(prefix.count)))
            return ["marble" + name, "marbledb" + name]
        })

    /// Throws `invalidArgument` for an unknown key.
    ///
    /// An entry that an existing table has is accepted, so that such a table can still be altered and copied.
    static func check(_ schema: ArrowSchema, of table: String, in catalog: Catalog)
        throws(DatabaseError)
    {
        let found: [Unknown] = unknowns(in: schema)
        guard !found.isEmpty else { return }
        var stored: Set<ArrowMetadata.Entry> = []
        for existing in catalog.byName.values {
            stored.formUnion(unknowns(in: existing.schema).map(\.entry))
        }
        guard let unknown = found.first(where: { !stored.contains($0.entry) }) else { return }
        let key: String = TableConstraints.shown(unknown.entry.key)
        let owner: String =
            unknown.column.map { "column \(TableConstraints.shown($0))" } ?? "the schema"
        let known: String = (unknown.column == nil ? tableKeys : columnKeys).joined(separator: ", ")
        throw TableConstraints.refusal(
            table,
            "the metadata of \(owner) has the unknown option \(key); correct or remove it. The options are \(known)"
        )
    }

    /// Removes the entries that `check` would refuse, and returns their keys.
    package static func removeUnknown(from schema: inout ArrowSchema) -> [String] {
        let keys: [String] = unknowns(in: schema).map(\.entry.key)
        guard !keys.isEmpty else { return [] }
        func cleaned(_ field: ArrowField) -> ArrowField {
            var field = field
            field.metadata.entries.removeAll { isUnknown($0.key, among: columnKeys) }
            field.type = field.type.with(children: field.type.children.map(cleaned))
            return field
        }
        var metadata = schema.metadata
        metadata.entries.removeAll { isUnknown($0.key, among: tableKeys) }
        schema = ArrowSchema(schema.fields.map(cleaned), metadata: metadata)
        return keys
    }

    private static func unknowns(in schema: ArrowSchema) -> [Unknown] {
        var found: [Unknown] = []
        func add(_ metadata: ArrowMetadata, of column: String?) {
            for entry in metadata.entries
            where isUnknown(entry.key, among: column == nil ? tableKeys : columnKeys) {
                found.append(Unknown(entry: entry, column: column))
            }
        }
        func add(_ field: ArrowField, in column: String) {
            add(field.metadata, of: column)
            for child in field.type.children { add(child, in: column) }
        }
        add(schema.metadata, of: nil)
        for field in schema.fields { add(field, in: field.name) }
        return found
    }

    private static func isUnknown(_ key: String, among known: [String]) -> Bool {
        guard !known.contains(key), !ownKeys.contains(key) else { return false }
        return key.caseFolded.starts(with: prefix.utf8) || lookalikes.contains(letters(of: key))
    }

    /// A key in lowercase, without its punctuation and spaces.
    private static func letters(of key: String) -> String {
        key.lowercased().filter { $0.isLetter || $0.isNumber }
    }
}
