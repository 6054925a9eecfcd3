import MarbleArrow
import MarbleRaft

/// Applies the command `hold_changes`, and starts and ends the journals that only holds need.
struct HoldStateMachine: Sendable {
    let journals: JournalStateMachine

    private static let countMax: Int = 1000
    /// A caller with a grant on one schema must leave room for the others.
    private static let schemaCountMax: Int = 200

    private var catalog: SharedCatalog { journals.catalog }

    func apply(_ command: HoldCommand, at index: RaftIndex) throws(DatabaseError) {
        let existing = catalog.hold(named: command.name)
        switch command.step {
        case .create(let id, let table):
            guard let existing else {
                return try create(command.name, id: id, of: table, at: index)
            }
            try check(existing, isOf: table)
            try checkIntact(existing)
        case .advance(let id, let delivered, let offered):
            guard var hold = existing, hold.id.exact == id.exact, delivered <= hold.offered,
                offered < index
            else { throw command.mismatch }
            try checkIntact(hold)
            if delivered > hold.delivered {
                (hold.delivered, hold.deliveryTime) = (delivered, journals.writer.entryTime)
            }
            hold.offered = max(hold.offered, offered)
            catalog.withLock { [hold] in $0.holds[hold.name] = hold }
        case .declare(let id, let appends):
            guard existing?.id.exact == id.exact else { throw command.mismatch }
            catalog.withLock { $0.holds[command.name]?.appends = appends }
        case .overtake(let id):
            guard let existing, existing.id.exact == id.exact, existing.loss == nil else { return }
            catalog.withLock { $0.holds[existing.name]?.loss = .overtaken }
            journals.endIfUnused(of: existing.table)
            journals.storage.distribution.noteCopies(in: catalog.current)
        case .noteExpiry(let id, let table, let phase):
            guard var hold = existing, hold.id.exact == id.exact else { return }
            // An earlier expiry that is still open was interrupted.
            let isOpen = hold.openExpiries.contains { $0.exact == table.exact }
            if phase == .netted || phase == .open && isOpen {
                hold.nettedExpiryTime = journals.writer.entryTime
            }
            hold.openExpiries.removeAll { $0.exact == table.exact }
            if phase == .open { hold.openExpiries.append(table) }
            catalog.withLock { [hold] in $0.holds[hold.name] = hold }
        case .remove:
            guard let existing else { return }
            catalog.withLock { $0.holds[existing.name] = nil }
            journals.endIfUnused(of: existing.table)
            journals.storage.distribution.noteCopies(in: catalog.current)
        }
    }

    /// Stops the sinks of distributed tables, after the loss of shards has removed unknown rows and changes.
    func noteLostShards() {
        let current = catalog.current
        for hold in current.holds.sorted {
            let segments = current.journals[hold.table]?.segments ?? []
            guard segments.contains(where: { current.byID[$0.tableID]?.isDistributed == true })
            else { continue }
            catalog.withLock { $0.holds.note(.shardsLost, of: hold.table) }
            journals.endIfUnused(of: hold.table)
        }
    }

    private func create(_ name: String, id: String, of tableName: String, at index: RaftIndex)
        throws(DatabaseError)
    {
        guard !StagingTable.isName(tableName), !QualifiedName.isTemporary(tableName) else {
            throw DatabaseError(
                .invalidArgument, "a sink can't deliver a temporary table; use a permanent one")
        }
        let table = try catalog.find(tableName)
        let holds = catalog.withLock { $0.holds }
        guard holds.count < Self.countMax, holds.count(inSchemaOf: name) < Self.schemaCountMax
        else {
            throw DatabaseError(
                .resourceExhausted,
                "a database has at most \(Self.countMax) sinks, and \(Self.schemaCountMax) with names in one schema; remove those that aren't needed with --remove"
            )
        }
        if !catalog.hasJournal(table.name), JournalColumns.canRecord(table.schema) {
            journals.begin(of: table.name, at: index)
        }
        guard catalog.hasJournal(table.name) else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table.name)\" is too wide for a sink, which supports at most \(JournalColumns.columnCountMax) columns; deliver a view with fewer columns"
            )
        }
        let time = journals.writer.entryTime
        catalog.withLock {
            $0.holds[name] = ChangeHold(
                name: name, id: id, originalTable: table.name, table: table.name, begin: index,
                time: time, deliveryTime: time)
        }
    }

    /// A sink can keep its arguments after a rename, until another table takes the former name.
    private func check(_ hold: ChangeHold, isOf table: String) throws(DatabaseError) {
        let isFormerName =
            table.exact == hold.originalTable.exact && !catalog.hasTable(named: table)
        guard table.exact != hold.table.exact, !isFormerName else { return }
        throw DatabaseError(
            .failedPrecondition,
            "sink \"\(hold.name)\" delivers another table, \"\(hold.table)\"; choose another --name, or start over with --recopy"
        )
    }

    private func checkIntact(_ hold: ChangeHold) throws(DatabaseError) {
        guard let loss = hold.loss else { return }
        throw DatabaseError(
            .failedPrecondition,
            "sink \"\(hold.name)\" can't continue, because \(loss.explanation); run it with --recopy, or with --remove"
        )
    }
}
