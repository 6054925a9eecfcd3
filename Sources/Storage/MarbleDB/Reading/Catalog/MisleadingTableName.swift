import MarbleQuery

/// A stored name that SQL reads differently than its author probably expects.
///
/// Flight accepts such names, because programs that never use SQL rely on them.
package enum MisleadingTableName: Sendable, Equatable {
    /// The name differs from another table's only in case, quotes or qualifiers.
    case resembles(table: String)
    /// The name has a dot, but its table is in `main`, because the schema doesn't exist.
    case lacksSchema

    /// Nil for a name that means the same everywhere, and for the names of internal tables.
    package init?(_ name: String, in catalog: SharedCatalog) {
        guard !StagingTable.isName(name), !QualifiedName.isTemporary(name) else { return nil }
        let stored = SQLTableName(name).stored
        let alike: [String] = catalog.withLock { $0.spellings[stored] + $0.spellings[name] }
        if let other = alike.first(where: { $0 != name }) {
            self = .resembles(table: other)
        } else if name.utf8.contains(UInt8(ascii: ".")),
            catalog.objects.qualifiedName(ofStored: name).schema == QualifiedName.defaultSchema
        {
            self = .lacksSchema
        } else {
            return nil
        }
    }

    /// What is wrong with the name, and what to do about it.
    package var explanation: String {
        switch self {
        case .resembles(let table):
            "it is separate from table \"\(table)\", which SQL can confuse with it; if both are meant to be one table, write to \"\(table)\""
        case .lacksSchema:
            "it is in the schema main, with a dot in its name; to use another schema, create the schema before its tables"
        }
    }
}
