import MarbleArrow
import MarbleArrowNIO
import MarbleStore
package import NIOCore

/// Keeps commands out of the log that this node couldn't apply because of a lost file. It changes nothing.
package struct DamageGuard: Sendable {
    private let database: Database

    package init(_ database: Database) { self.database = database }

    /// Why the leader must not propose some commands; nil if it may. While no file is damaged, nothing is decoded.
    ///
    /// A rejected command leaves the intact rows of its table readable, whereas applying it would fail the table.
    package func refusal(of payloads: [ByteBuffer], reads: ReadSet?) -> DatabaseError? {
        guard let files = database.files, !files.directory.damaged.isEmpty else { return nil }
        let lost: Set<String> = files.directory.damaged.lost
        do throws(DatabaseError) {
            for payload in payloads {
                try checkIntact(payload, reads: reads)
                guard !lost.isEmpty else { continue }
                try checkMemtables(for: payload)
                if let command = Self.command(in: payload) {
                    try checkReads(of: command, lost: lost)
                }
            }
            return nil
        } catch {
            return error
        }
    }

    /// Throws `tableDamaged` if a command or its read set needs the rows of a failed table.
    func checkIntact(_ payload: ByteBuffer, reads: ReadSet?) throws(DatabaseError) {
        if database.storage.failedTables.isEmpty { return }
        let catalog: Catalog = database.catalog.current
        for id in Self.tableIDs(in: payload) { try catalog.byID[id]?.checkIntact() }
        for name in reads?.tablesWithRows ?? [] { try catalog.byName[name]?.checkIntact() }
    }

    private func checkMemtables(for payload: ByteBuffer) throws(DatabaseError) {
        guard !database.storage.failedTables.isEmpty,
            CommandOperation.all(in: payload).contains(where: {
                $0.isWrite || $0 == .transaction || $0 == .commit
            }),
            let refusal = database.storage.uncertainty.refusal(ofByteCount: payload.readableBytes)
        else { return }
        throw refusal
    }

    /// Nil also for a write whose rows are in the shards.
    private static func command(in payload: ByteBuffer) -> Command? {
        guard (try? CommandDecoder.prefix(of: ArrowBuffer(payload)))?.hasPieces != true else {
            return nil
        }
        return try? CommandDecoder.decode(payload)
    }

    private static func tableIDs(in payload: ByteBuffer) -> [UInt64] {
        guard let command = command(in: payload) else {
            return (try? CommandDecoder.prefix(of: ArrowBuffer(payload))).map { [$0.tableID] } ?? []
        }
        switch command {
        case .write(let write): return [write.tableID] + (write.condition?.tableIDs ?? [])
        case .transaction(let transaction):
            let staging: [UInt64] = transaction.staged.flatMap(\.stagingIDs)
            return transaction.changedTableIDs + staging + (transaction.condition?.tableIDs ?? [])
        // Upkeep proposes these for several tables at once, and other nodes may have the rows.
        case .expireRows, .rewriteRuns, .sealTable, .advanceWatermark: return []
        default: return command.head.tableID.map { [$0] } ?? []
        }
    }

    // MARK: Lost files of tables that haven't failed

    private func checkReads(of command: Command, lost: Set<String>) throws(DatabaseError) {
        let catalog: Catalog = database.catalog.current
        for write in command.writes where !write.isParked {
            guard let table = catalog.byID[write.tableID], table.writeID == write.tableID,
                table.isKeyed, table.usesAny(of: lost)
            else { continue }
            try check(damageRead(by: write, in: table), of: table)
        }
        guard Self.readsAllRows(command), let id = command.head.tableID,
            let table = catalog.byID[id]
        else { return }
        try check(table.store.capture().files.first { lost.contains($0.name) }?.name, of: table)
    }

    private static func readsAllRows(_ command: Command) -> Bool {
        switch command {
        case .redefineTable(let redefinition): !redefinition.sources.isEmpty
        case .setOptions(_, let change): change.mayAddUnique
        case .alterTable, .partitionTable: true
        default: false
        }
    }

    /// Repeats the lookups of a write on a capture, and returns the file in which they have read damage.
    private func damageRead(by write: WriteCommand, in table: Table) -> String? {
        guard let keys = try? RowWrite(write, to: table).keys, keys.rowCount > 0 else { return nil }
        let readsValues: Bool = write.operation == .merge || database.catalog.hasJournal(table.name)
        let rows: TableCapture = table.store.capture()
        do throws(StoreError) {
            if readsValues {
                _ = try rows.rows(withKeys: keys, schema: table.schema)
            } else {
                _ = try rows.missing(of: keys, keyColumns: Array(keys.columns.indices))
            }
            return nil
        } catch {
            return error.file
        }
    }

    private func check(_ file: String?, of table: Table) throws(DatabaseError) {
        guard let file, database.files?.isLost(file) == true else { return }
        throw DatabaseError(
            .dataLoss,
            """
            table "\(table.name)" wasn't changed, because the change needs a damaged part of its \
            file \(file), and no intact copy was found; \(TableFailure.remedy)
            """,
            reason: .tableDamaged)
    }
}

extension TransactionCommand {
    /// The write IDs of the tables that it empties or writes.
    var changedTableIDs: [UInt64] {
        truncations.map(\.tableID) + writes.map(\.tableID) + staged.map(\.tableID)
    }
}
