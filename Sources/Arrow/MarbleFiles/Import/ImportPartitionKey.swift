internal import MarbleArrow

/// Decides the partition key that an import requests for its table. It does no I/O.
struct ImportPartitionKey {
    /// Primary key columns, or only `*`; empty if the import requests none.
    private(set) var columns: [String] = []
    private(set) var notes: [String] = []

    /// - Parameters:
    ///   - specified: the value of `--partition-by`.
    ///   - exported: the partition key in the first file's metadata, which applies only to a new table.
    ///   - key: the table's primary key.
    init(specified: [String]?, exported: [String]?, key: [String], table: ImportTable?) throws {
        if let specified {
            guard let columns = Self.resolve(specified, key: key) else {
                throw FileError(
                    key.isEmpty
                        ? "a table without a primary key can't be partitioned by columns; "
                            + "specify \(Wording.option("key")), or \(Wording.option("partition-by", "*"))"
                        : "the table can't be partitioned by \(Self.list(specified)); specify "
                            + "\(Wording.option("partition-by")) with columns of the primary key, each once: \(Self.list(key))"
                )
            }
            if let table, table.partitionKey != columns {
                let existing =
                    table.partitionKey.isEmpty
                    ? "is not partitioned" : "is partitioned by \(Self.list(table.partitionKey))"
                throw FileError(
                    "the table exists and \(existing); omit \(Wording.option("partition-by")), or import into a new table"
                )
            }
            self.columns = columns
        } else if table == nil, let exported, !exported.isEmpty {
            columns = Self.resolve(exported, key: key) ?? []
            notes = [
                columns.isEmpty
                    ? "the new table is not partitioned, because the exported partition key "
                        + "\(Self.list(exported)) doesn't fit its primary key (--partition-by sets another)"
                    : "the new table is partitioned by \(Self.list(columns)), like the exported table "
                        + "(--partition-by '' creates an ordinary table)"
            ]
        }
    }

    /// The names as the primary key spells and orders them; nil if they are not a valid partition key.
    private static func resolve(_ names: [String], key: [String]) -> [String]? {
        if names == ["*"] { return key.isEmpty ? names : nil }
        let fields = key.map { ArrowField($0, .null) }
        let positions = names.compactMap(fields.position(matching:))
        return Set(positions).count == names.count ? positions.sorted().map { key[$0] } : nil
    }

    private static func list(_ names: [String]) -> String {
        names.map(\.quoted).joined(separator: ", ")
    }
}
