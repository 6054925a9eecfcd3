package import MarbleJSON
import NIOCore

/// Adds or drops one index or `UNIQUE` constraint. Unlike new values for the options that list them, it can't undo a concurrent change.
package struct IndexChange: Sendable, Equatable {
    /// The raw values are keys of the action `alter_table`, and names in the command `set_options`.
    package enum Kind: String, Sendable, CaseIterable {
        case addIndex = "add_index"
        case addUniqueIndex = "add_unique_index"
        case addUnique = "add_unique"
        case dropIndex = "drop_index"
        /// Drops a `UNIQUE` or `CHECK` constraint.
        case dropConstraint = "drop_constraint"

        fileprivate var drops: Bool { self == .dropIndex || self == .dropConstraint }
    }

    package var kind: Kind
    /// To drop an index, its name suffices.
    package var index: TableIndex

    package init(_ kind: Kind, _ index: TableIndex) {
        self.kind = kind
        self.index = index
    }

    /// Reads `{"name", "columns"}`.
    package init(_ kind: Kind, json: JSONValue) throws(JSONError) {
        var reader = try JSONObjectReader(json, subject: "\"\(kind.rawValue)\"")
        let name: String =
            if kind == .addUnique { try reader.string("name") ?? "" } else {
                try reader.requiredString("name")
            }
        let columns: [String]? =
            if kind.drops { nil } else { try reader.strings("columns") }
        try reader.finish()
        guard kind == .addUnique || !name.isEmpty else {
            throw JSONError("the name in \"\(kind.rawValue)\" is empty; specify the index's name")
        }
        self.init(kind, TableIndex(name: name, columns: columns ?? []))
    }

    /// Nil if the text isn't such an object.
    init?(_ kind: Kind, text: String) {
        guard let json = try? JSONValue(parsing: ByteBuffer(string: text), subject: kind.rawValue)
        else { return nil }
        try? self.init(kind, json: json)
    }

    /// What `init(_:json:)` reads.
    package var json: String {
        String(
            buffer: JSONWriter.object { writer in
                writer.member("name", index.name)
                guard !kind.drops else { return }
                writer.key("columns")
                writer.array(index.columns) { $0.value($1) }
            })
    }

    /// The lists of a table's `UNIQUE` constraints and indexes after the change.
    func applied(to options: TableOptions, table: String) throws(DatabaseError) -> (
        unique: [TableIndex], indexes: [TableIndex]
    ) {
        let existing: TableIndex? = options.index(named: index.name)
        switch kind {
        case .addUnique: return (options.unique + [index], options.indexes)
        case .addIndex, .addUniqueIndex:
            if let existing { throw Self.exists(existing, on: table) }
            return (
                options.unique + (kind == .addUniqueIndex ? [index] : []), options.indexes + [index]
            )
        case .dropConstraint:
            guard existing == nil,
                (options.unique.map(\.name) + options.checks.map(\.name)).contains(
                    where: drops(constraint:))
            else {
                throw DatabaseError(
                    .notFound,
                    "table \"\(table)\" has no constraint \(TableConstraints.shown(index.name)); \(existing == nil ? "duckdb_constraints() lists the constraints" : "use DROP INDEX")",
                    reason: .objectNotFound)
            }
            return (options.unique.filter { !drops(constraint: $0.name) }, options.indexes)
        case .dropIndex:
            guard let existing else { throw Self.noIndex(index.name) }
            return (
                options.unique.filter { $0 != existing }, options.indexes.filter { $0 != existing }
            )
        }
    }

    func drops(constraint name: String) -> Bool {
        kind == .dropConstraint && name.caseFolded == index.name.caseFolded
    }

    static func exists(_ index: TableIndex, on table: String) -> DatabaseError {
        DatabaseError(
            .alreadyExists,
            "index \"\(index.name)\" exists already, on table \"\(table)\"; drop it first, or choose another name",
            reason: .objectExists)
    }

    package static func noIndex(_ name: String) -> DatabaseError {
        DatabaseError(
            .notFound,
            "there is no index \(TableConstraints.shown(name)); duckdb_indexes() lists the indexes",
            reason: .objectNotFound)
    }
}

extension TableOptions {
    /// The index with a name, which SQL compares without ASCII case.
    package func index(named name: String) -> TableIndex? {
        indexes.first { $0.name.caseFolded == name.caseFolded }
    }
}

extension Catalog {
    /// The tables that have an index with a name, in the schema and session of a stored name.
    func tables(withIndex name: String, beside stored: String) -> [Table] {
        let place: QualifiedName = objects.qualifiedName(ofStored: stored)
        return all.filter { table in
            guard table.options.index(named: name) != nil, !StagingTable.isName(table.name) else {
                return false
            }
            let own: QualifiedName = objects.qualifiedName(ofStored: table.name)
            return own.schema == place.schema && own.session == place.session
        }.sorted { $0.id < $1.id }
    }

    /// Throws if a table gets an index whose name another one in its schema has.
    func checkIndexNames(of changed: Table, since earlier: Table) throws(DatabaseError) {
        for index in changed.options.indexes where earlier.options.index(named: index.name) == nil {
            guard let other = tables(withIndex: index.name, beside: changed.name).first else {
                continue
            }
            throw IndexChange.exists(index, on: other.name)
        }
    }
}
