import MarbleReplication
import MarbleStore
package import NIOCore

/// The kind of a command, by its number in the log.
package enum CommandOperation: UInt8, Sendable, CaseIterable {
    case upsert = 1
    case insert = 2
    case delete = 3
    case createTable = 4
    case dropTable = 5
    case alterTable = 6
    case pin = 7
    case unpin = 8
    case compactTable = 9
    case truncateTable = 10
    case transaction = 11
    case redefineTable = 12
    case compactUnkeyedTable = 13
    case publishTable = 14
    case createPartitionedTable = 15
    /// Another command, with its `Verdict`.
    case checked = 16
    case setLayout = 17
    case adoptShards = 18
    case partitionTable = 19
    case setOptions = 20
    case createTableWithOptions = 21
    case expireRows = 22
    case rewriteRuns = 23
    /// Another command, with its `CommitTime`.
    case timed = 24
    case expireChanges = 25
    case merge = 27
    case changeColumns = 28
    case addColumns = 29
    case createTableWithConstraints = 36
    case defineObject = 30
    case dropObject = 31
    case renameView = 32
    /// A transaction with staged rows, positions, or truncations of tables with a key.
    case commit = 37
    case prepareCommit = 38
    case createTableWithVersions = 39
    case prepareUnique = 40
    case setMemtableScale = 41
    case holdChanges = 42
    case sealTable = 43
    case createTableWithWatermark = 44
    case advanceWatermark = 45

    /// Whether it is a `WriteCommand`.
    var isWrite: Bool { self == .upsert || self == .insert || self == .delete || self == .merge }

    var name: String { traits.name.description }

    /// The kinds of a payload's envelopes and of its command, outermost first.
    package static func all(in payload: ByteBuffer) -> [CommandOperation] {
        guard let outer = CommandFormat.operation(of: payload) else { return [] }
        guard outer == .timed || outer == .checked else { return [outer] }
        let inner: ByteBuffer? =
            outer == .timed
            ? try? CommitTime.split(payload).command : try? Verdict.split(payload).command
        return [outer] + (inner.map(all) ?? [])
    }
}

/// How the leader and the log treat a kind of command. Nothing has a default, so a new command must declare all of it.
struct CommandTraits {
    /// Marks a log entry, so that releases which can't apply it refuse the log. See the flags of `RaftEntry`.
    enum EntryKind {
        case original, incompatible, extended, placement, strict
    }

    /// What a command changes that a concurrent transaction or stream may depend on. See `WriteFootprint.Effect`.
    enum Footprint {
        case nothing, expiry, creation, definition, name, shards
        /// Its writes and truncations.
        case rows
        /// The tables in its schema or session.
        case contents

        /// Whether journals and the record of this node's shards are updated after the command.
        var changesTables: Bool {
            switch self {
            case .creation, .definition, .name, .shards: true
            case .nothing, .expiry, .rows, .contents: false
            }
        }
    }

    /// What the shards of a distributed table must decide before the command is logged.
    enum VerdictRule {
        case never
        /// The outcome of those writes that depend on existing rows, and the row counts of truncated tables.
        case rows
        case rowCount
        /// Also whether all rows fit the new columns.
        case rewrite
        /// Whether all rows satisfy a `UNIQUE` constraint, if the command adds one.
        case addedUnique
        /// Only that each has a holder, because they take over the rows of an ordinary table.
        case availability
    }

    /// When the leader adds its `CommitTime`.
    enum TimeRule {
        case never, ifJournaled, ifAnyJournal
        /// The command may begin a journal. Writes that are proposed before it is applied get its time.
        case always
    }

    /// For log listings and messages.
    let name: StaticString
    /// What all members must have before the command is proposed; nil if every release knows it.
    let feature: RaftFeatures?
    let entry: EntryKind
    let footprint: Footprint
    let verdict: VerdictRule
    let time: TimeRule
    let space: RaftSpaceEffect
    let fields: CommandFields

    /// Conditions and some flags are younger than their commands, and raise the declared kind.
    static func entryKind(of payload: ByteBuffer) -> EntryKind {
        payload.withUnsafeReadableBytes { bytes in
            guard bytes.count > CommandFormat.layoutOffset else { return .original }
            guard let operation = CommandOperation(rawValue: bytes[CommandFormat.operationOffset])
            else { return .incompatible }
            let (declared, flags): (EntryKind, UInt8) = (
                operation.traits.entry, bytes[CommandFormat.layoutOffset]
            )
            if operation == .transaction, flags != 0 { return .extended }
            let isYounger: Bool =
                bytes[CommandFormat.versionOffset] > CommandFormat.streamVersion
                || operation.isWrite && flags & CommandFormat.retriesRefusedFlag != 0
            return declared == .original && isYounger ? .incompatible : declared
        }
    }

    /// Whether a command, inside any envelopes, is newer than release 0.3.
    static func needsStrictReader(_ payload: ByteBuffer) -> Bool {
        if CommitTime.flags(of: payload) != 0 { return true }
        let operation: CommandOperation? = CommandFormat.operation(of: Verdict.command(in: payload))
        if operation?.isWrite == false, operation?.traits.fields.contains(.followed) == true,
            (try? CommandDecoder.decode(payload))?.isFollowed == true
        {
            return true
        }
        if operation?.traits.footprint == .creation,
            case .createTable(let command)? = try? CommandDecoder.decode(payload),
            command.partitioning?.rowHash != nil
        {
            return true
        }
        guard [.setOptions, .defineObject, .dropObject].contains(operation) else {
            return operation?.traits.entry == .strict
        }
        switch try? CommandDecoder.decode(payload) {
        case .setOptions(_, let change):
            return change.changesVersionColumn || change.changesWatermark
                || change.index?.kind == .dropConstraint
                || change.allowsViewRetention
        case .changeObject(let change, _, _): return change.subject.kind.feature != .sqlObjects
        default: return false
        }
    }

    /// A transaction frees space if all its writes do.
    static func spaceEffect(of payload: ByteBuffer) -> RaftSpaceEffect {
        let unwrapped = Verdict.command(in: payload)
        let operation = CommandFormat.operation(of: unwrapped)
        guard operation == .transaction || operation == .commit,
            // Every node asks this of every entry, and the first write usually decides it.
            CommandDecoder.firstOperation(inTransaction: unwrapped)?.traits.space != .consumes,
            let command = try? CommandDecoder.decode(payload).transaction,
            !command.staged.contains(where: \.hasStagingTables),
            command.header?.positions.isEmpty != false,
            command.writes.allSatisfy({ $0.operation.traits.space == .frees })
        else { return operation?.traits.space ?? .consumes }
        return .frees
    }
}

extension CommandOperation {
    var traits: CommandTraits {
        switch self {
        case .upsert:
            CommandTraits(
                name: "upsert", feature: nil, entry: .original, footprint: .rows, verdict: .rows,
                time: .ifJournaled, space: .consumes, fields: .all)
        case .insert:
            CommandTraits(
                name: "insert", feature: nil, entry: .original, footprint: .rows, verdict: .rows,
                time: .ifJournaled, space: .consumes, fields: .all)
        case .delete:
            CommandTraits(
                name: "delete", feature: nil, entry: .original, footprint: .rows, verdict: .rows,
                time: .ifJournaled, space: .frees, fields: .all)
        case .merge:
            CommandTraits(
                name: "merge", feature: .streamTables, entry: .placement, footprint: .rows,
                verdict: .rows, time: .ifJournaled, space: .consumes, fields: .all)
        case .transaction:
            CommandTraits(
                name: "transaction", feature: .transactions, entry: .incompatible, footprint: .rows,
                verdict: .rows, time: .ifAnyJournal, space: .consumes,
                fields: [.truncates, .removes, .rowCount, .condition, .body])
        case .commit:
            CommandTraits(
                name: "transaction", feature: .largeCommits, entry: .strict, footprint: .rows,
                verdict: .rows, time: .ifAnyJournal, space: .consumes,
                fields: [
                    .truncates, .removes, .limitsPerSchema, .parks, .rowCount, .condition, .header,
                    .body,
                ])
        case .prepareCommit:
            CommandTraits(
                name: "prepare_commit", feature: .largeCommits, entry: .strict, footprint: .nothing,
                verdict: .never, time: .never, space: .consumes, fields: .header)
        case .prepareUnique:
            CommandTraits(
                name: "prepare_unique", feature: .largeCommits, entry: .strict, footprint: .nothing,
                verdict: .never, time: .never, space: .neutral, fields: [.tableID, .body])
        case .createTableWithWatermark:
            CommandTraits(
                name: "create_table", feature: .watermarks, entry: .strict, footprint: .creation,
                verdict: .never, time: .always, space: .consumes, fields: .creation)
        case .advanceWatermark:
            // A table isn't idle while a full disk refuses its rows.
            CommandTraits(
                name: "advance_watermark", feature: .watermarks, entry: .strict,
                footprint: .nothing, verdict: .never, time: .always, space: .consumes,
                fields: [.tableID, .sequence])
        case .createTableWithVersions:
            CommandTraits(
                name: "create_table", feature: .largeCommits, entry: .strict, footprint: .creation,
                verdict: .never, time: .always, space: .consumes, fields: .creation)
        case .createTable:
            CommandTraits(
                name: "create_table", feature: nil, entry: .original, footprint: .creation,
                verdict: .never, time: .never, space: .consumes,
                fields: [.ifNotExists, .text, .header])
        case .createPartitionedTable:
            CommandTraits(
                name: "create_table", feature: .shards, entry: .extended, footprint: .creation,
                verdict: .never, time: .never, space: .consumes, fields: .creation)
        case .createTableWithOptions:
            CommandTraits(
                name: "create_table", feature: .streamTables, entry: .placement,
                footprint: .creation, verdict: .never, time: .always, space: .consumes,
                fields: .creation)
        case .createTableWithConstraints:
            CommandTraits(
                name: "create_table", feature: .sqlObjects, entry: .placement, footprint: .creation,
                verdict: .never, time: .always, space: .consumes, fields: .creation)
        case .dropTable:
            CommandTraits(
                name: "drop_table", feature: nil, entry: .original, footprint: .name,
                verdict: .never, time: .never, space: .frees, fields: .text)
        case .publishTable:
            CommandTraits(
                name: "publish_table", feature: .tableReplacement, entry: .extended,
                footprint: .name, verdict: .rowCount, time: .ifAnyJournal, space: .consumes,
                fields: [.replaces, .followed, .tableID, .text])
        case .truncateTable:
            CommandTraits(
                name: "truncate_table", feature: .conditionalWrites, entry: .incompatible,
                footprint: .definition, verdict: .rowCount, time: .ifJournaled, space: .frees,
                fields: [.tableID, .sequence])
        case .alterTable:
            CommandTraits(
                name: "alter_table", feature: .writeStreams, entry: .original,
                footprint: .definition, verdict: .rewrite, time: .ifJournaled, space: .consumes,
                fields: [.tableID, .header])
        case .redefineTable:
            CommandTraits(
                name: "redefine_table", feature: .transactions, entry: .incompatible,
                footprint: .definition, verdict: .rewrite, time: .ifJournaled, space: .consumes,
                fields: [.followed, .tableID, .text, .header, .body])
        case .changeColumns:
            CommandTraits(
                name: "redefine_table", feature: .streamTables, entry: .placement,
                footprint: .definition, verdict: .never, time: .ifJournaled, space: .consumes,
                fields: [.followed, .tableID, .text, .header, .body])
        case .addColumns:
            CommandTraits(
                name: "add_columns", feature: .streamTables, entry: .placement,
                footprint: .definition, verdict: .never, time: .ifJournaled, space: .consumes,
                fields: [.tableID, .header])
        case .setOptions:
            CommandTraits(
                name: "set_options", feature: .streamTables, entry: .placement,
                footprint: .definition, verdict: .addedUnique, time: .always, space: .neutral,
                fields: [.tableID, .body])
        case .partitionTable:
            CommandTraits(
                name: "partition_table", feature: .placement, entry: .placement,
                footprint: .definition, verdict: .availability, time: .ifJournaled,
                space: .consumes, fields: [.tableID, .sequence, .rowCount, .header])
        case .defineObject:
            CommandTraits(
                name: "define_object", feature: .sqlObjects, entry: .placement, footprint: .nothing,
                verdict: .never, time: .never, space: .consumes,
                fields: [.replaces, .limitsPerSchema, .followed, .sequence, .text, .body])
        case .dropObject:
            CommandTraits(
                name: "drop_object", feature: .sqlObjects, entry: .placement, footprint: .contents,
                verdict: .never, time: .never, space: .frees, fields: [.cascades, .sequence, .text])
        case .renameView:
            CommandTraits(
                name: "rename_view", feature: .sqlObjects, entry: .placement, footprint: .nothing,
                verdict: .never, time: .never, space: .consumes, fields: [.sequence, .text, .body])
        case .pin:
            CommandTraits(
                name: "pin", feature: .pins, entry: .original, footprint: .nothing, verdict: .never,
                time: .never, space: .neutral, fields: [.flags(.max), .tableID, .sequence])
        case .unpin:
            CommandTraits(
                name: "unpin", feature: .pins, entry: .original, footprint: .nothing,
                verdict: .never, time: .never, space: .neutral, fields: .tableID)
        case .compactTable:
            CommandTraits(
                name: "compact_table", feature: .pins, entry: .original, footprint: .nothing,
                verdict: .never, time: .ifJournaled, space: .frees, fields: .tableID)
        case .compactUnkeyedTable:
            CommandTraits(
                name: "compact_table", feature: .unkeyedCompaction, entry: .incompatible,
                footprint: .nothing, verdict: .never, time: .ifJournaled, space: .frees,
                fields: .tableID)
        case .sealTable:
            CommandTraits(
                name: "seal_table", feature: .requestedSeals, entry: .strict, footprint: .nothing,
                verdict: .never, time: .never, space: .neutral, fields: .tableID)
        case .rewriteRuns:
            CommandTraits(
                name: "rewrite_runs", feature: .streamTables, entry: .placement,
                footprint: .nothing, verdict: .never, time: .ifJournaled, space: .frees,
                fields: [.tableID, .body])
        case .expireRows:
            CommandTraits(
                name: "expire_rows", feature: .streamTables, entry: .placement, footprint: .expiry,
                verdict: .never, time: .ifJournaled, space: .frees, fields: [.tableID, .sequence])
        case .expireChanges:
            CommandTraits(
                name: "expire_changes", feature: .streamTables, entry: .placement,
                footprint: .nothing, verdict: .never, time: .never, space: .frees,
                fields: [.tableID, .sequence])
        case .holdChanges:
            CommandTraits(
                name: "hold_changes", feature: .changeHolds, entry: .strict, footprint: .nothing,
                verdict: .never, time: .always, space: .frees, fields: .body)
        case .setLayout:
            CommandTraits(
                name: "set_layout", feature: .placement, entry: .placement, footprint: .shards,
                verdict: .never, time: .never, space: .consumes, fields: [.tableID, .sequence])
        case .setMemtableScale:
            CommandTraits(
                name: "set_memtable_scale", feature: .memtableScale, entry: .strict,
                footprint: .nothing, verdict: .never, time: .never, space: .neutral,
                fields: .sequence)
        case .adoptShards:
            CommandTraits(
                name: "adopt_shards", feature: .placement, entry: .placement, footprint: .shards,
                verdict: .never, time: .never, space: .neutral, fields: [.tableID, .sequence])
        case .checked:
            CommandTraits(
                name: "checked", feature: .placement, entry: .placement, footprint: .nothing,
                verdict: .never, time: .never, space: .consumes, fields: [.header, .body])
        case .timed:
            CommandTraits(
                name: "timed", feature: .streamTables, entry: .placement, footprint: .nothing,
                verdict: .never, time: .never, space: .consumes,
                fields: [.opensTail, .omitsColumns, .sequence, .body])
        }
    }
}
