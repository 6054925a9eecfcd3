internal import MarbleConnector

/// A target has taken its views, sinks or options along to a new name, and another upstream table now has the former name.
struct TableSwap {
    let record: TableRecord
    let formerName: TableName
    /// Whether the other table can only be meant as a replacement, so that the target should get its former name back.
    let isCertain: Bool
    private let isPublished: Bool

    /// Nil if no view or sink remains from the time of the former name, unless the options can pass to the replacement.
    init?(
        _ record: TableRecord, former: TableRecord.FormerName, in plan: TablePlan,
        definitions: [TableDefinition]
    ) {
        let names = Set(definitions.map(\.name))
        // After a crash, the target can have its former name again, although its record doesn't.
        let isInterrupted = record.nextName == former.name && !names.contains(record.name.stored)
        let current = (isInterrupted ? former.name : record.name).stored
        let readers = definitions.usage(of: current).readerNames
        let entry = plan.entries.first { $0.name == former.name && !$0.isNameTaken }
        let successor = entry?.table
        guard successor?.oid != record.oid else { return nil }
        let hasReaders = !readers.isDisjoint(with: former.readerNames)
        let columns = Set(successor?.columns.map(\.name) ?? [])
        self.record = record
        formerName = former.name
        isPublished = successor != nil
        // The replacement overwrites the rows of the original, which must therefore be available for a new target.
        let canCopyOriginal =
            record.leftIndex == nil && plan.tables.contains { $0.oid == record.oid }
        isCertain =
            isPublished && canCopyOriginal && readers.isSubset(of: former.readerNames)
            && columns.isSuperset(of: record.bindings?.map(\.name) ?? [])
            && (isInterrupted || !names.contains(former.name.stored))
            && !plan.records.contains { $0.name == former.name }
        guard !hasReaders else { return }
        // A target that a user has prepared for the replacement takes precedence over the options of the original.
        let isPrepared = entry?.record.map {
            definitions.isCustomized($0.name.stored)
                || !definitions.usage(of: $0.name.stored).readerNames.isEmpty
        }
        guard isCertain, definitions.isCustomized(current), isPrepared != true else { return nil }
    }

    var problem: ConnectorStatus.Problem {
        let remedy =
            isPublished
            ? "Define those views again with CREATE OR REPLACE MATERIALIZED VIEW, and remove and recreate those sinks, with the table that they should read"
            : "Add the new table to the publication (a partitioned one requires publish_via_partition_root = true), or define those views and sinks again on \(record.name.sql)"
        return .init(
            .stoppedTable, table: formerName.stored,
            "another upstream table has taken the name of \(formerName.sql), but views or sinks still read the earlier table, which is now \(record.name.sql). \(remedy)"
        )
    }
}
