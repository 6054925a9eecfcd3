/// How an upstream table was defined. PostgreSQL's log has no schema changes, so comparing this with the catalog reveals them.
struct TableShape: Codable, Equatable, Sendable {
    struct Column: Codable, Equatable, Sendable {
        var number: Int
        var name: String
        var type: UInt32
        var modifier: Int32
        /// A digest of what determines the text of a stored value, apart from an enum's labels.
        var format: Digest
        var labels: Digest?
        var version: String
        /// True for `char(n)` and its arrays.
        var isPadded: Bool?
    }

    enum Continuity {
        /// The stream and the target need no change.
        case same
        /// The definition has changed, but the log has all changes of the rows.
        case streamed
        /// Only a copy has the rows.
        case broken
    }

    var columns: [Column]
    var key: [Int]
    var membership: String
    var storage: Digest
    /// One for each partition, which a rewrite leaves unchanged; nil for an ordinary table, and in a record of 0.5.0.
    var attachments: [String]?
    /// Nil in the same cases.
    var partitions: [PartitionChange.Partition]?
    /// `PublishedTable.lastNumber`.
    var last: Int

    private static let (text, character, varchar): (UInt32, UInt32, UInt32) = (25, 1042, 1043)

    init(_ table: PublishedTable) {
        columns = table.columns.map {
            let base = $0.baseType == Self.varchar ? Self.text : $0.baseType
            return Column(
                number: $0.number, name: $0.name, type: $0.type, modifier: $0.modifier,
                format: Digest(["\(base) \($0.dimensions) \($0.attributes)"]),
                labels: $0.labels.isEmpty ? nil : Digest($0.labels), version: $0.version,
                isPadded: base == Self.character ? true : nil)
        }
        (key, membership, last) = (
            table.keyNumbers.sorted(), table.membership + table.placement, table.lastNumber
        )
        storage = Digest(Self.storage(of: table))
        attachments = table.isPartitioned ? table.storage.map(Self.attachment) : nil
        partitions = table.isPartitioned ? table.storage.map(PartitionChange.Partition.init) : nil
    }

    func continuity(to table: PublishedTable) -> Continuity {
        var new = TableShape(table)
        // The digest of the storage covers these.
        (new.attachments, new.partitions) = (attachments, partitions)
        guard new != self else { return .same }
        let isRewritten = !Self.hasOnlyNewPartitions(table, since: storage)
        guard (key, membership) == (new.key, new.membership), !(isRewritten && table.isPartitioned)
        else { return .broken }
        for (place, column) in table.columns.enumerated() {
            guard let old = self.column(column.number) else {
                // A rewrite stores a default in the rows, and erases its trace in the catalog.
                if column.number <= last || column.isBackfilled || isRewritten { return .broken }
                continue
            }
            // If both the file and a column have changed, `ALTER COLUMN … USING` may have rewritten the values.
            guard old.format == new.columns[place].format,
                !isRewritten || old.version == column.version,
                old.labels == new.columns[place].labels
                    || column.dimensions == 0 && old.labels?.begins(column.labels) != false
            else { return .broken }
            new.columns[place].version = old.version
        }
        if !table.isPartitioned { new.storage = storage }
        return new == self ? .same : .streamed
    }

    /// Nil unless only partitions have changed, and copying those suffices.
    func partitionChange(to table: PublishedTable) -> PartitionChange? {
        let new = TableShape(table)
        guard let partitions, table.isPartitioned, columns == new.columns,
            (key, membership, last) == (new.key, new.membership, new.last)
        else { return nil }
        return PartitionChange(from: partitions, to: table)
    }

    func column(_ number: Int) -> Column? { columns.first { $0.number == number } }

    /// The OIDs of the partitions that were attached since. The log lacks the rows that they brought.
    func newAttachments(of table: PublishedTable) -> [UInt32] {
        let known = Set(attachments ?? [])
        return table.storage.filter { !$0.beganEmpty && !known.contains(Self.attachment(of: $0)) }
            .map(\.oid)
    }

    /// Whether the log has all changes of the values that a column's name refers to.
    func preservesValues(of name: String, in table: PublishedTable) -> Bool {
        guard let new = table.columns.first(where: { $0.name == name }),
            let old = columns.first(where: { $0.name == name }) ?? column(new.number),
            old.number == new.number
        else { return false }
        return old.version == new.version || Self.hasOnlyNewPartitions(table, since: storage)
    }

    /// Whether the table has all its earlier files, and any others began empty.
    static func hasOnlyNewPartitions(_ table: PublishedTable, since earlier: Digest) -> Bool {
        earlier.begins(storage(of: table))
            && table.storage.dropFirst(earlier.count).allSatisfy(\.beganEmpty)
    }

    private static func attachment(of partition: PublishedTable.Storage) -> String {
        "\(partition.oid)\(partition.attachment)"
    }

    private static func storage(of table: PublishedTable) -> [String] {
        table.storage.map { "\($0.oid) \($0.file)\($0.attachment)" }
    }
}
