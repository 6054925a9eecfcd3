/// A table of a publication, as PostgreSQL's catalog describes it.
struct PublishedTable: Decodable, Equatable, Sendable {
    struct Column: Decodable, Equatable, Sendable {
        var number: Int
        var name: String
        var type: UInt32
        var modifier: Int32
        /// Within its domains and arrays.
        var baseType: UInt32
        var baseModifier: Int32
        var dimensions: Int
        /// Whether it was added with a default, which earlier rows have got without any change in the log.
        var isBackfilled: Bool
        /// The text of that default, unless the column is an array.
        var backfill: String?
        /// The transaction that last altered it.
        var version: String
        /// The attributes of a composite type, which determine its text.
        var attributes: String
        /// The labels of an enum, by age.
        var labels: [String]
    }

    /// The table itself, or one of its partitions.
    struct Storage: Decodable, Equatable, Sendable {
        var oid: UInt32
        /// Truncating and rewriting change it.
        var file: UInt32
        /// False for a table that became a partition after its creation.
        var beganEmpty: Bool
        /// The transactions that attached it and its parents.
        var attachment: String
        /// Those of it and its parents that have a single column.
        var levels: [PartitionBound.Level]
        var name: String
        var isLogged: Bool
        /// Whether its old rows have what the published table's replica identity promises.
        var hasSameIdentity: Bool
        /// Without one, PostgreSQL refuses to update or delete its published rows.
        var hasIdentity: Bool
    }

    var oid: UInt32
    var schema: String
    var name: String
    var isPartitioned: Bool
    var isPartition: Bool
    var isReadable: Bool
    var hasRowSecurity: Bool
    var hasFullIdentity: Bool
    /// It changes if the table leaves the publication and joins it again.
    var membership: String
    /// The same for a table that leaves a published schema and returns.
    var placement: String
    /// The row of `pg_publication_rel` with its row filter. Printing the filter would lock the table.
    var filterEntry: UInt32?
    var hasColumnList: Bool
    var owner: String
    /// The OIDs of the table, and of its partitions at all levels.
    var tree: [UInt32]
    var columns: [Column]
    var generated: [String]
    /// Of all columns, including dropped and unpublished ones.
    var lastNumber: Int
    /// Those of its enums, by age.
    var labels: [String]
    /// The numbers of the columns in the replica identity's index, or else in the primary key.
    var keyNumbers: [Int]
    /// By OID.
    var storage: [Storage]

    var sql: String { "\(schema.identifier).\(name.identifier)" }

    /// Empty unless all its columns are published.
    var key: [String] {
        let names: [String] = keyNumbers.compactMap { number in
            columns.first { $0.number == number }?.name
        }
        return names.count == keyNumbers.count ? names : []
    }

    /// The published rows. Tables that inherit from it are published separately.
    func query(where filter: String?) -> String {
        "SELECT \(columns.map(\.name.identifier).joined(separator: ", ")) FROM \(isPartitioned ? "" : "ONLY ")\(sql) WHERE \(filter ?? "true")"
    }

    func type(of column: Column) -> ValueType {
        let base: ValueType = ValueType(oid: column.baseType, modifier: column.baseModifier)
        let type: ValueType =
            column.dimensions == 0 ? base : column.dimensions == 1 ? .list(base) : .varchar
        return keyNumbers.contains(column.number) ? type.inKey : type
    }
}
