import MarbleArrow
import NIOCore

/// Records how far the tables with appending sinks have expired, so that a source doesn't restore those rows after the retention
/// has been lengthened or reset.
///
/// It determines only responses, so replicas without it have the same tables.
struct ExpiryHorizons: Sendable, Equatable {
    /// The cutoffs of earlier retentions, by table and column.
    private(set) var byTable: [String: [String: CommitTime]] = [:]

    /// Follows a change of a table's definition.
    ///
    /// - Parameters:
    ///   - new: nil if the table was dropped.
    ///   - sources: for each new column, the position of the old one that it continues; empty if no column is renamed.
    mutating func follow(
        _ old: Table, to new: Table?, sources: [Int?], at time: CommitTime, isArchived: Bool
    ) {
        var cutoffs = byTable.removeValue(forKey: old.name) ?? [:]
        guard let new else { return }
        func name(of column: String) -> String {
            guard let position = old.schema.index(of: column) else { return column }
            return zip(new.schema.fields, sources).first { $0.1 == position }?.0.name ?? column
        }
        if isArchived, let ended = old.options.retention {
            let column = name(of: ended.column)
            let isKept = new.options.retention.map {
                $0.column == column && $0.period <= ended.period
            }
            if isKept != true {
                let cutoff = time.rewound(by: ended.period)
                // A horizon always advances, so that a source can tell it from one whose rows it has restored.
                let next = cutoffs[ended.column]?.rewound(by: .microseconds(-1))
                cutoffs[ended.column] = max(next ?? cutoff, cutoff)
            }
        }
        guard !cutoffs.isEmpty else { return }
        byTable[new.name] = Dictionary(
            cutoffs.map { (name(of: $0.key), $0.value) },
            uniquingKeysWith: max)
    }

    /// One snapshot record for each table and column, in the order of their bytes.
    var records: [ByteBuffer] {
        var records: [ByteBuffer] = []
        for (table, cutoffs) in byTable {
            for (column, cutoff) in cutoffs {
                var record = ByteBuffer()
                record.writeText(table)
                record.writeText(column)
                record.writeInteger(cutoff.microseconds, endianness: .little)
                records.append(record)
            }
        }
        return records.sorted {
            $0.readableBytesView.lexicographicallyPrecedes($1.readableBytesView)
        }
    }

    mutating func restore(_ record: SnapshotRecord) throws(DatabaseError) {
        var record = record
        let table = try record.text()
        let column = try record.text()
        byTable[table, default: [:]][column] = CommitTime(
            microseconds: try record.integer(Int64.self))
        try record.finish()
    }
}

extension Catalog {
    /// Whether a sink that may append reads a table or one of its views.
    func isArchived(_ table: String) -> Bool {
        holds.isArchived(table)
            || views.withDownstream(views.readers(of: table)).contains {
                holds.isArchived($0.table)
            }
    }
}
