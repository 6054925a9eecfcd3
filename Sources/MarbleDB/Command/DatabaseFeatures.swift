package import MarbleReplication

/// What the database has learned since its first release. It uses a feature once all members have it.
///
/// The bits are part of the wire format (`docs/formats/raft-wire.md`), and share their range with those of replication.
extension RaftFeatures {
    /// Writes that name their stream, batches in several parts, and the command `alter_table`.
    package static let writeStreams = RaftFeatures(rawValue: 1 << 0)

    /// The commands `pin`, `unpin` and `compact_table`, and keys of all ordered types.
    package static let pins = RaftFeatures(rawValue: 1 << 2)

    /// Conditional writes, and the command `truncate_table`.
    package static let conditionalWrites = RaftFeatures(rawValue: 1 << 5)

    /// The commands `transaction` and `redefine_table`.
    package static let transactions = RaftFeatures(rawValue: 1 << 6)

    /// The command `compact_unkeyed_table`.
    package static let unkeyedCompaction = RaftFeatures(rawValue: 1 << 8)

    /// Session writes that are retried after a refusal. It was released together with `unkeyedCompaction`.
    package static let retriedWrites = unkeyedCompaction

    /// The command `publish_table`, and truncations inside the command `transaction`.
    package static let tableReplacement = RaftFeatures(rawValue: 1 << 9)

    /// Tickets that name their table's ID.
    package static let ticketTableIDs = RaftFeatures(rawValue: 1 << 16)

    /// Forwarded `do_put` streams that continue a stream of another leader.
    package static let resumedStreams = RaftFeatures(rawValue: 1 << 17)

    /// All features of this release's database.
    package static let database: RaftFeatures = [
        .writeStreams, .pins, .conditionalWrites, .transactions, .unkeyedCompaction,
        .tableReplacement, .ticketTableIDs, .resumedStreams,
    ]
}
