import MarbleArrow
package import MarbleQuery

/// Keeps the declared foreign keys true of the tables' names and columns.
enum ForeignKeyRules {
    /// Throws unless a new foreign key fits the tables.
    static func check(_ object: CatalogObject, in catalog: Catalog) throws(DatabaseError) {
        guard let key = ForeignKey(jsonText: object.definition), fits(key, catalog) else {
            throw .tableAltered(
                "a table was dropped or altered before its foreign key was declared; try again")
        }
        guard
            catalog.objects.foreignKeys.values.contains(where: {
                $0.table == key.table && $0.name.caseFolded == key.name.caseFolded
            })
        else { return }
        throw DatabaseError(
            .alreadyExists,
            "table \"\(key.table)\" has a foreign key \"\(key.name)\" already; choose another name",
            reason: .objectExists)
    }

    /// Follows the new name and columns of a table.
    ///
    /// - Parameter sources: for each new column, the position of the old one that it continues; empty if they are the same.
    static func follow(_ old: Table, to new: Table, sources: [Int?], in catalog: inout Catalog) {
        func followed(_ columns: [String]) -> [String] {
            guard !sources.isEmpty else { return columns }
            return columns.compactMap {
                old.schema.index(of: $0).flatMap(sources.firstIndex).map {
                    new.schema.fields[$0].name
                }
            }
        }
        for (id, before) in catalog.objects.foreignKeys {
            var key: ForeignKey = before
            if key.table == old.name {
                (key.table, key.columns) = (new.name, followed(key.columns))
            }
            if key.referencedTable == old.name {
                (key.referencedTable, key.referencedColumns) = (
                    new.name, followed(key.referencedColumns)
                )
            }
            if key != before { catalog.objects.add(key.object(id: id)) }
        }
    }

    /// Removes the foreign keys that have lost a table, a column, or the key that they refer to.
    static func prune(_ catalog: inout Catalog) {
        for (id, key) in catalog.objects.foreignKeys where !fits(key, catalog) {
            catalog.objects.remove(key.object(id: id))
        }
    }

    private static func fits(_ key: ForeignKey, _ catalog: Catalog) -> Bool {
        guard let table = catalog.byName[key.table],
            let referenced = catalog.byName[key.referencedTable]
        else { return false }
        return key.columns.count == key.referencedColumns.count
            && key.columns.allSatisfy { table.schema.index(of: $0) != nil }
            && key.refers(
                toOneOf: [referenced.primaryKey] + referenced.options.unique.map(\.columns))
    }
}

extension ForeignKey {
    package func object(id: String) -> CatalogObject {
        CatalogObject(kind: .foreignKey, name: id, definition: jsonText)
    }

    /// Whether the referenced columns are one of some keys, in any order.
    package func refers(toOneOf keys: [[String]]) -> Bool {
        keys.contains { !$0.isEmpty && $0.sorted() == referencedColumns.sorted() }
    }
}
