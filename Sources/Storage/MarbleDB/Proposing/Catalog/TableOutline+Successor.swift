package import MarbleArrow

extension DatabaseState.TableOutline {
    /// The schema that creates the table's successor, which has the table's options and is partitioned if the table is. A table that
    /// gets its first primary key is partitioned by all columns of that key.
    package func successorSchema(fields: [ArrowField], primaryKey: [String]) throws(DatabaseError)
        -> ArrowSchema
    {
        var metadata: ArrowMetadata = schema.metadata
        // What an earlier release has stored without interpreting it must not take effect now.
        for option in TableOptions.Name.allCases {
            metadata[option.metadataKey] = options.texts[option]
        }
        let partitionKey: [String]? = partitionBy.map {
            $0.isEmpty || primaryKey.isEmpty ? primaryKey : $0
        }
        try PartitionKey.checkNames(partitionKey ?? [], table: name)
        metadata[PartitionKey.metadataKey] = partitionKey.map {
            $0.isEmpty ? "*" : $0.joined(separator: ",")
        }
        if metadata[Table.primaryKeyMetadataKey] != nil {
            metadata[Table.primaryKeyMetadataKey] =
                primaryKey.isEmpty ? nil : primaryKey.joined(separator: ",")
        }
        return ArrowSchema(fields, metadata: metadata)
    }
}
