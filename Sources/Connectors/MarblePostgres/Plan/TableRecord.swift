/// A target that belongs to a source (`docs/formats/sources.md`).
struct TableRecord: Codable, Equatable, Sendable {
    /// The upstream column whose values a column of the target has.
    struct Binding: Codable, Equatable, Sendable {
        /// The name in the target.
        var name: String
        /// The upstream column's number; 0 if it is unknown.
        var number: Int
        /// The type that the upstream column mapped to when the target's type was last chosen.
        var type: String?
    }

    /// A name that the target had while it had views, sinks or options.
    struct FormerName: Codable, Equatable, Sendable {
        var name: TableName
        /// `TargetUsage.readerNames` at the time of the rename.
        var readerNames: [String]
    }

    /// The upstream table that the target last followed, and the checkpoint at which that ended.
    struct Interruption: Codable, Equatable, Sendable {
        var oid: UInt32
        var shape: TableShape
        var lsn: LSN
        var microseconds: Int64?
    }

    var name: TableName
    var oid: UInt32
    /// The upstream definition at the source's position; nil if the table isn't followed.
    var shape: TableShape?
    /// Nil in a record of 0.4.0, which owns all columns of its target.
    var bindings: [Binding]?
    /// It is stored before a rename, so that the target is found after a crash.
    var nextName: TableName?
    /// The oldest first.
    var formerNames: [FormerName]?
    /// True while the source has written no row to a table that it didn't create. Any rows then belong to another client.
    var isBorrowed: Bool?
    /// The log index at which the upstream table had left the publication. Later changes belong to another client.
    var leftIndex: UInt64?
    /// Nil while the table is followed, and before its first copy.
    var interruption: Interruption?
    /// Those of `TargetUsage.horizonMicroseconds` whose rows a copy has restored.
    var restoredHorizons: [String: Int64]?
    /// When each `SinkCaveat` last occurred, in seconds since 1970.
    var caveats: [String: Int64]?

    // Release 0.4.0 stored these instead of the shape. Only `EarlierRecord` interprets them.
    var columns: Digest?
    var storage: Digest?
    var versions: Digest?
    var labels: Digest?
    var last: Int16?

    var isFollowed: Bool { shape != nil || columns != nil }

    /// The record of a table that keeps its rows until it is copied.
    var unfollowed: TableRecord {
        TableRecord(
            name: name, oid: oid, bindings: bindings, nextName: nextName, formerNames: formerNames,
            isBorrowed: isBorrowed, leftIndex: leftIndex, interruption: interruption,
            restoredHorizons: restoredHorizons, caveats: caveats)
    }

    /// Those of the target's horizons before which it may still lack rows.
    func unrestored(_ horizons: [String: Int64]) -> [String: Int64] {
        horizons.filter { restoredHorizons?.values.contains($0.value) != true }
    }

    /// Passes the target on to an upstream table. Another table's columns are matched by name.
    func assigned(to other: UInt32) -> TableRecord {
        guard other != oid else { return self }
        var record = unfollowed
        record.oid = other
        record.bindings = bindings?.map { Binding(name: $0.name, number: 0, type: $0.type) }
        record.nextName = nil
        return record
    }

    /// The record after its target was renamed.
    func renamed(to new: TableName, readerNames: Set<String>, isCustomized: Bool) -> TableRecord {
        var names = formerNames ?? []
        if let place = names.firstIndex(where: { $0.name == new }) {
            names.removeSubrange(place...)
        } else {
            names.append(FormerName(name: name, readerNames: readerNames.sorted()))
        }
        var record = self
        record.name = new
        record.nextName = nil
        record.formerNames = names.filter {
            isCustomized || !readerNames.isDisjoint(with: $0.readerNames)
        }
        return record
    }

    /// Adds the renames within the schema that release 0.5.0 followed without recording them.
    func recoveringFormerNames(from readerNames: Set<String>) -> TableRecord {
        let prefix = TableName(schema: name.schema, table: "").stored
        let earlier = readerNames.filter { $0 != name.stored && $0.hasPrefix(prefix) }
        guard formerNames == nil, !earlier.isEmpty else { return self }
        var record = self
        record.formerNames = earlier.sorted().map {
            FormerName(
                name: TableName(schema: name.schema, table: String($0.dropFirst(prefix.count))),
                readerNames: [$0])
        }
        return record
    }
}
