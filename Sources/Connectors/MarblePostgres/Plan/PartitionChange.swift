/// The partitions whose rows have come or gone without a trace in the log, because they were attached, removed or truncated.
struct PartitionChange: Equatable, Sendable {
    /// A leaf of a partitioned table, as its shape stores it.
    struct Partition: Codable, Equatable, Sendable {
        var oid: UInt32
        /// Its file node and its attaching transactions.
        var version: String
        /// Levels without a portable condition are omitted, so other partitions may meet these too.
        var bounds: [PartitionBound]

        init(_ storage: PublishedTable.Storage) {
            (oid, version) = (storage.oid, "\(storage.file)\(storage.attachment)")
            bounds = storage.levels.compactMap(PartitionBound.init)
        }
    }

    let removed: [Partition]
    let added: [Partition]

    /// Beyond that, testing each row of the target costs more than a copy.
    private static let countMax: Int = 100

    /// Nil unless conditions can select the affected rows, and some partition is unaffected.
    init?(from old: [Partition], to table: PublishedTable) {
        let new = table.storage.map(Partition.init)
        let (before, after) = (
            Dictionary(old.map { ($0.oid, $0.version) }) { $1 },
            Dictionary(new.map { ($0.oid, $0.version) }) { $1 }
        )
        removed = old.filter { after[$0.oid] != $0.version }
        added = zip(new, table.storage).filter { partition, storage in
            before[partition.oid].map { $0 != partition.version } ?? !storage.beganEmpty
        }.map(\.0)
        guard removed.count < old.count || removed.isEmpty,
            removed.count + added.count <= Self.countMax,
            !(removed + added).contains(where: \.bounds.isEmpty)
        else { return nil }
    }

    var isEmpty: Bool { removed.isEmpty && added.isEmpty }
    var columns: Set<String> { Set((removed + added).flatMap(\.bounds).map(\.column)) }

    /// Selects at least the affected rows, on either side.
    var condition: String {
        (removed + added).map { "(\($0.bounds.map(\.condition).joined(separator: " AND ")))" }
            .joined(separator: " OR ")
    }
}
