internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The kinds and outcomes of the committed commands. The model never sees their contents.
struct WorkloadLog {
    /// What has to account for a command that was applied.
    enum Origin {
        /// Exactly one request of a client.
        case request
        /// A request, unless another stream was faster and the command has no effect.
        case preparation
        case expiry
        /// Nothing, because it changes no row or definition.
        case upkeep
        /// Like `upkeep`, but transactions may get a conflict.
        case layout

        /// A new kind of command must be listed here, and a test then fails until the workload commits it.
        init(_ kind: CommandOperation) {
            switch kind {
            case .upsert, .insert, .delete, .merge, .transaction, .createPartitionedTable,
                .createTableWithOptions, .createTableWithConstraints, .dropTable, .truncateTable,
                .publishTable, .redefineTable, .changeColumns, .partitionTable, .setOptions,
                .compactTable, .compactUnkeyedTable, .defineObject, .dropObject, .renameView,
                .commit, .createTableWithVersions, .createTableWithWatermark:
                self = .request
            case .createTable, .alterTable, .addColumns: self = .preparation
            case .expireRows: self = .expiry
            case .pin, .unpin, .rewriteRuns, .expireChanges, .checked, .timed, .prepareCommit,
                .prepareUnique, .setMemtableScale, .holdChanges, .sealTable, .advanceWatermark:
                self = .upkeep
            case .setLayout, .adoptShards: self = .layout
            }
        }
    }

    struct Entry {
        var kind: CommandOperation
        /// The step during which it was committed.
        var step: Int
        /// Whether it is a part of a batch, and not the last, or concerns a staging table of a commit, a materialized view or the `KeyClient`.
        var isIncomplete: Bool
        var isApplied: Bool = false
        /// Nil if it was refused.
        var receipt: WriteReceipt?
    }

    private(set) var entries: [RaftIndex: Entry] = [:]
    private(set) var counts: [String: Int] = [:]
    private(set) var appliedIndex: RaftIndex = 0

    /// See `docs/formats/commands.md`.
    private static let partOffset: Int = 3

    mutating func add(_ entry: RaftEntry, step: Int) {
        let kinds: [CommandOperation] =
            entry.kind == .command ? CommandOperation.all(in: entry.payload) : []
        guard let kind = kinds.last else { return }
        let isIncomplete: Bool =
            entry.payload.readableBytesView.dropFirst(Self.partOffset).first == 1
        // Such a table's name is also the session of its writes.
        let isStaging: Bool = entry.payload.readableBytesView.prefix(256).contains(
            Array("-0000-8000-".utf8))
        entries[entry.index] = Entry(
            kind: kind, step: step,
            isIncomplete: isIncomplete || isStaging || entry.concernsView
                || entry.payload.readableBytesView.contains(Array(KeyClient.marker.utf8)))
        if isStaging { counts["staging commands", default: 0] += 1 }
        for kind in kinds { counts["command \(kind)", default: 0] += 1 }
        if isIncomplete { counts["parts of batches", default: 0] += 1 }
    }

    /// Returns the difference if another node had another outcome.
    mutating func add(outcome: ByteBuffer, at index: RaftIndex) -> String? {
        guard var entry = entries[index] else { return nil }
        let receipt: WriteReceipt? =
            if case .done(let receipt)? = try? WriteOutcome(decoding: outcome) { receipt } else {
                nil
            }
        guard !entry.isApplied || entry.receipt == receipt else {
            return
                "entry \(index) (\(entry.kind)) has the outcomes \([entry.receipt, receipt]) on different nodes"
        }
        (entry.isApplied, entry.receipt) = (true, receipt)
        (entries[index], appliedIndex) = (entry, max(appliedIndex, index))
        return nil
    }
}

extension RaftEntry {
    /// Whether it creates, refreshes or drops a materialized view of the workload.
    var concernsView: Bool { payload.readableBytesView.contains(Array(ViewClient.marker.utf8)) }
}
