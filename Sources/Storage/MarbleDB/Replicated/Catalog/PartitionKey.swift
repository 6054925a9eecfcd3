import Foundation
import MarbleArrow
import MarbleStore

/// The table option `marble.partition_by`: columns of the primary key, or `*` for a table without one.
enum PartitionKey {
    static let metadataKey = "marble.partition_by"
    static let anyShard = "*"

    /// The partitioning that a new table's schema asks for; nil for an ordinary table.
    static func partitioning(
        of definition: TableDefinition, shardCount: Int
    ) throws(DatabaseError) -> Partitioning? {
        guard let text = definition.schema.metadata[metadataKey] else { return nil }
        return Partitioning(
            keyMask: try keyMask(text, primaryKey: definition.primaryKey, table: definition.name),
            shardCount: shardCount)
    }

    /// The option's value for a partitioning.
    static func text(of partitioning: Partitioning, primaryKey: [String]) -> String {
        primaryKey.isEmpty ? anyShard : partitioning.hashed(primaryKey).joined(separator: ",")
    }

    /// Throws if a schema asks for another partitioning than an existing table has.
    static func check(_ schema: ArrowSchema, agreesWith table: Table) throws(DatabaseError) {
        // Earlier releases stored the option without partitioning the table.
        guard let given = schema.metadata[metadataKey], given != table.schema.metadata[metadataKey]
        else { return }
        let mask = try? keyMask(given, primaryKey: table.primaryKey, table: table.name)
        guard mask == nil || mask != table.partitioning?.keyMask else { return }
        let actual =
            table.partitioning.map {
                "is partitioned by (\(text(of: $0, primaryKey: table.primaryKey)))"
            } ?? "is not partitioned"
        throw DatabaseError(
            .failedPrecondition,
            "the schema has \(metadataKey) = \(shown(given)), but table \"\(table.name)\" \(actual); remove the option from the schema, \(table.partitioned == nil ? "partition the table with alter_table, " : "")or use another table",
            reason: .schemaMismatch)
    }

    /// The refusal to partition a table again.
    static func alreadyPartitioned(_ table: Table) -> DatabaseError {
        let key =
            table.partitionColumns.map { $0.isEmpty ? anyShard : $0.joined(separator: ",") } ?? ""
        return DatabaseError(
            .failedPrecondition,
            "table \"\(table.name)\" is already partitioned by (\(key)), and that can't be changed; copy it into a new table"
        )
    }

    /// Throws for a name of a partition column that the option's value couldn't hold.
    static func checkNames(_ columns: [String], table: String) throws(DatabaseError) {
        for column in columns
        where column.isEmpty || column == anyShard || Self.columns(in: column) != [column] {
            throw DatabaseError(
                .invalidArgument,
                "table \"\(table)\": a partition column can't be named \(shown(column)); use a name without commas and surrounding spaces, other than *"
            )
        }
    }

    private static func columns(in text: String) -> [String] {
        text.split(separator: ",", omittingEmptySubsequences: false)
            .map { $0.trimmingCharacters(in: CharacterSet(charactersIn: " ")) }
    }

    static func keyMask(
        _ text: String, primaryKey: [String], table: String
    ) throws(DatabaseError) -> UInt16 {
        func refusal(_ flaw: String) -> DatabaseError {
            DatabaseError(
                .invalidArgument,
                "table \"\(table)\" can't be partitioned by \(shown(text)): \(flaw)")
        }
        let columns = columns(in: text)
        guard !primaryKey.isEmpty else {
            guard columns == [anyShard] else {
                throw refusal(
                    "it has no primary key; give it one that includes these columns, or partition it by *"
                )
            }
            return 0
        }
        let remedy =
            "name one or more columns of the primary key (\(primaryKey.joined(separator: ", ")))"
        var mask: UInt16 = 0
        for column in columns {
            guard let position = primaryKey.firstIndex(of: column) else {
                throw refusal(
                    column == anyShard
                        ? "* is for tables without a primary key; \(remedy)"
                        : "\(shown(column)) is not in the primary key; \(remedy)")
            }
            guard mask >> position & 1 == 0 else {
                throw refusal("column \(shown(column)) is named twice")
            }
            mask |= 1 << position
        }
        try checkNames(columns, table: table)
        return mask
    }

    private static func shown(_ text: String) -> String { TableConstraints.shown(text) }
}
