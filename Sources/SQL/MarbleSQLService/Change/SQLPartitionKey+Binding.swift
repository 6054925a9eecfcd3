internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

extension SQLPartitionKey {
    /// Adds the partition key to the metadata of a new table's schema.
    ///
    /// - Parameter primaryKey: the key columns, as the schema spells them.
    /// - Throws: `invalidArgument` if the table can't have this partition key.
    func applied(
        to schema: ArrowSchema, primaryKey: [String]
    ) throws(FlightError) -> ArrowSchema {
        var metadata = schema.metadata
        metadata["marble.partition_by"] = try value(for: schema, primaryKey: primaryKey)
        // A client that copies the table with its schema needs both keys.
        if !primaryKey.isEmpty, primaryKey.allSatisfy(Self.isListable) {
            metadata["marble.primary_key"] = primaryKey.joined(separator: ",")
        }
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    /// The value of the option `marble.partition_by`.
    ///
    /// - Throws: `invalidArgument` if the table can't have this partition key.
    func value(
        for schema: ArrowSchema, primaryKey: [String]
    ) throws(FlightError) -> String {
        let remedy =
            primaryKey.isEmpty
            ? "declare a PRIMARY KEY that includes it, or use PARTITIONED BY (*)"
            : "specify one or more of \(primaryKey.sqlList)"
        guard case .columns(let names) = self else {
            guard primaryKey.isEmpty else {
                throw FlightError(
                    .invalidArgument,
                    "PARTITIONED BY (*) is only for a table without a primary key; \(remedy)")
            }
            return "*"
        }
        var columns: [String] = []
        for name in names {
            func refusal(_ flaw: String) -> FlightError {
                FlightError(.invalidArgument, "the partition column \(name.sqlName) \(flaw)")
            }
            guard
                let column = primaryKey.first(where: {
                    $0.exact == schema[sqlName: name]?.name.exact
                })
            else {
                let exists = schema[sqlName: name] != nil
                throw refusal(
                    "\(exists ? "is not part of the primary key" : "doesn't exist"); \(remedy)")
            }
            guard !columns.contains(column) else {
                throw refusal("is repeated; specify each column once")
            }
            guard Self.isListable(column), column != "*" else {
                throw refusal(
                    "needs another name: it must not contain a comma, begin or end with a space, or be *"
                )
            }
            columns.append(column)
        }
        return columns.joined(separator: ",")
    }

    /// Whether a name is unchanged when it is read back from a comma-separated list.
    private static func isListable(_ name: String) -> Bool {
        let space = UInt8(ascii: " ")
        return !name.isEmpty && !name.utf8.contains(UInt8(ascii: ",")) && name.utf8.first != space
            && name.utf8.last != space
    }
}
