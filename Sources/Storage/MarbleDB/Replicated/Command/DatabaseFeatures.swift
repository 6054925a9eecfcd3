package import MarbleReplication
import Synchronization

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

    /// Table options, and the commands, snapshot records and file encodings that they bring.
    package static let streamTables = RaftFeatures(rawValue: 1 << 12)

    /// Schemas, views and types; constraints and indexes; deletes from tables without a key, and keys for existing tables.
    package static let sqlObjects = RaftFeatures(rawValue: 1 << 13)

    /// Tickets that name their table's ID.
    package static let ticketTableIDs = RaftFeatures(rawValue: 1 << 16)

    /// Forwarded `do_put` streams that continue a stream of another leader.
    package static let resumedStreams = RaftFeatures(rawValue: 1 << 17)

    /// Commit requests with the records of several streams, and records that carry their piece.
    package static let sharedCommits = RaftFeatures(rawValue: 1 << 18)

    /// Commits in parts, named positions, and the table option `version_column`.
    package static let largeCommits: RaftFeatures = RaftFeatures(rawValue: 1 << 19)
    /// Materialized views, and the journals that only they read.
    package static let materializedViews: RaftFeatures = RaftFeatures(rawValue: 1 << 20)

    /// Sequences, identity and generated columns, foreign keys, and the removal of a constraint by its name.
    package static let generatedValues: RaftFeatures = RaftFeatures(rawValue: 1 << 21)

    /// The command `set_memtable_scale`.
    package static let memtableScale: RaftFeatures = RaftFeatures(rawValue: 1 << 22)

    /// The retention rules and read-only relations in the definition of a view with `freeze_after`.
    package static let rollupRules: RaftFeatures = RaftFeatures(rawValue: 1 << 23)

    /// A session's mark as the only value of a client's `authorization` header.
    package static let sessionMarks: RaftFeatures = RaftFeatures(rawValue: 1 << 24)

    /// The flag of commits and view definitions that selects `PositionLimits.perSchema`.
    package static let positionLimitsPerSchema: RaftFeatures = RaftFeatures(rawValue: 1 << 26)

    /// Snapshots that include the evicted sessions of imports.
    package static let importLedger: RaftFeatures = RaftFeatures(rawValue: 1 << 27)

    /// Commits in parts whose changes are written to the journal in the background.
    package static let deferredJournals: RaftFeatures = RaftFeatures(rawValue: 1 << 28)

    /// Refreshes of several views in one commit, whose positions skip that entry in the journals of upstream views.
    package static let viewGroups: RaftFeatures = RaftFeatures(rawValue: 1 << 29)

    /// Version 2 of the plans of materialized views, and views that follow changes of their sources.
    package static let viewPlans: RaftFeatures = RaftFeatures(rawValue: 1 << 30)

    /// Journals that refer to the appended rows of their table.
    package static let journalTails: RaftFeatures = RaftFeatures(rawValue: 1 << 31)

    /// The command `hold_changes`, and the rows that journals record for sinks.
    package static let changeHolds: RaftFeatures = RaftFeatures(rawValue: 1 << 32)

    /// Expiry that conflicts only with deletes of its own rows, and that waits for the views of appending sinks, or stops those.
    package static let checkedExpiry: RaftFeatures = RaftFeatures(rawValue: 1 << 33)

    /// Definitions of materialized views that are paused.
    package static let pausedViews: RaftFeatures = RaftFeatures(rawValue: 1 << 34)

    /// Snapshots that record which table each write of a session went to, and how far archived tables have expired.
    package static let sessionTargets: RaftFeatures = RaftFeatures(rawValue: 1 << 35)

    /// The command `seal_table`.
    package static let requestedSeals: RaftFeatures = RaftFeatures(rawValue: 1 << 36)

    /// Positions of rollups with a census of the source.
    package static let rollupCensus: RaftFeatures = RaftFeatures(rawValue: 1 << 39)

    /// Tables with a `RowHash`, and commits in parts that delete their rows by value.
    package static let rowHashes: RaftFeatures = RaftFeatures(rawValue: 1 << 40)

    /// Journals that omit the columns which no reader needs.
    package static let narrowJournals: RaftFeatures = RaftFeatures(rawValue: 1 << 41)

    /// Commits with links to parked rows, and refreshes of views on the holders of shards.
    package static let shardRefreshes: RaftFeatures = RaftFeatures(rawValue: 1 << 42)

    /// Watermarks, the views that follow them, and version 3 of their plans.
    package static let watermarks: RaftFeatures = RaftFeatures(rawValue: 1 << 43)

    /// Catalog objects for the sources and sinks that the cluster runs.
    package static let connectors: RaftFeatures = RaftFeatures(rawValue: 1 << 44)

    /// All features of this release's database.
    package static let database: RaftFeatures = [
        .writeStreams, .pins, .conditionalWrites, .transactions, .unkeyedCompaction,
        .tableReplacement, .streamTables, .sqlObjects, .ticketTableIDs, .resumedStreams,
        .sharedCommits, .largeCommits, .materializedViews, .generatedValues, .memtableScale,
        .rollupRules, .sessionMarks, .positionLimitsPerSchema, .importLedger, .deferredJournals,
        .viewGroups, .viewPlans, .journalTails, .changeHolds, .checkedExpiry, .sessionTargets,
        .rollupCensus, .pausedViews, .requestedSeals, .rowHashes, .narrowJournals, .shardRefreshes,
        .watermarks, .connectors,
    ]
}

/// The features that all members have. Until it is told otherwise, it assumes those of this release.
final class MemberFeatures: Sendable {
    /// A closure that is a lock's whole value gets slower each time that it is read, because the compiler wraps it again.
    private struct Source: Sendable {
        var read: @Sendable () -> RaftFeatures
    }

    private let source = Mutex(Source(read: { [.replication, .database] }))

    func setSource(_ read: @escaping @Sendable () -> RaftFeatures) {
        source.withLock { $0.read = read }
    }

    func contains(_ feature: RaftFeatures) -> Bool {
        source.withLock { $0 }.read().contains(feature)
    }

    /// Whether all members know a command.
    func allow(_ command: CommandOperation) -> Bool { command.traits.feature.map(contains) ?? true }

    /// Throws `failedPrecondition` unless all members know a command.
    func require(command: CommandOperation, for operation: String = "this") throws(DatabaseError) {
        if let feature = command.traits.feature { try require(feature, for: operation) }
    }

    /// Throws `failedPrecondition` unless all members have a feature.
    func require(_ feature: RaftFeatures, for operation: String = "this") throws(DatabaseError) {
        guard contains(feature) else {
            throw DatabaseError(
                .failedPrecondition,
                "\(operation) needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
    }
}
