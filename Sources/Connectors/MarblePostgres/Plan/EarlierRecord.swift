/// Converts a record of release 0.4.0, whose digests show whether a table has changed, but not how.
enum EarlierRecord {
    /// The table stays followed if it is unchanged. That release stored `char(n)` with its padding, which requires a copy.
    static func upgraded(
        _ record: TableRecord, of table: PublishedTable, filter: String?, in target: TargetTable
    ) -> TableRecord {
        let columns = table.columns.map { column in
            let type = target.position(of: column.name).flatMap { target.types[$0]?.sql } ?? ""
            return
                "\(table.membership) \(filter ?? "") \(column.number) \(column.name) \(column.type) \(column.modifier) \(column.attributes) \(type) \(table.keyNumbers.contains(column.number))"
        }
        let shape = TableShape(table)
        guard record.columns == Digest(columns), record.labels?.begins(table.labels) == true,
            let storage = record.storage, !shape.columns.contains(where: { $0.isPadded == true }),
            TableShape.hasOnlyNewPartitions(table, since: storage)
                || !table.isPartitioned && record.versions == Digest(table.columns.map(\.version))
        else { return record.unfollowed }
        return TableRecord(
            name: record.name, oid: record.oid, shape: shape,
            bindings: TargetChange.bindings(for: table))
    }
}
