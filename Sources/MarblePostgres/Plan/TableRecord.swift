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

    var name: TableName
    var oid: UInt32
    /// The upstream definition at the source's position; nil if the table isn't followed.
    var shape: TableShape?
    /// Nil in a record of 0.4.0, which owns all columns of its target.
    var bindings: [Binding]?
    /// It is stored before a rename, so that the target is found after a crash.
    var nextName: TableName?

    // Release 0.4.0 stored these instead of the shape. Only `EarlierRecord` interprets them.
    var columns: Digest?
    var storage: Digest?
    var versions: Digest?
    var labels: Digest?
    var last: Int16?

    var isFollowed: Bool { shape != nil || columns != nil }

    /// The record of a table that keeps its rows until it is copied.
    var unfollowed: TableRecord {
        TableRecord(name: name, oid: oid, bindings: bindings, nextName: nextName)
    }

    /// Passes the target on to an upstream table. Another table's columns are matched by name.
    func assigned(to other: UInt32) -> TableRecord {
        guard other != oid else { return self }
        return TableRecord(
            name: name, oid: other,
            bindings: bindings?.map { Binding(name: $0.name, number: 0, type: $0.type) })
    }
}
