import NIOCore

/// A summary of a log entry's command, for tools that list the log.
public struct CommandSummary: Sendable, Equatable {
    /// `upsert`, `insert`, `delete`, `create_table`, `drop_table`, `alter_table`, `compact_table`, `pin` or `unpin`.
    public let operation: String
    /// The table's name; nil if the table that was written to no longer exists.
    public let table: String?
    /// The table's ID; nil for commands that name a table.
    public let tableID: UInt64?
    /// The number of rows in a write.
    public let rowCount: Int
    /// The size of the entry, in bytes.
    public let byteCount: Int
}

extension CommandSummary {
    /// Nil if the payload is not a command.
    static func of(_ payload: ByteBuffer, in catalog: Catalog) -> CommandSummary? {
        guard let command = try? CommandDecoder.decode(payload) else { return nil }
        let operation = command.operation.name
        switch command {
        case .write(let write):
            let name = catalog.byID[write.tableID]?.name
            return CommandSummary(
                operation: operation, table: name, tableID: write.tableID,
                rowCount: write.rowCount, byteCount: payload.readableBytes)
        case .createTable(let create):
            return CommandSummary(
                operation: operation, table: create.name, tableID: nil, rowCount: 0,
                byteCount: payload.readableBytes)
        case .alterTable(let alter), .addColumns(let alter):
            let name = catalog.byID[alter.tableID]?.name
            return CommandSummary(
                operation: operation, table: name, tableID: alter.tableID, rowCount: 0,
                byteCount: payload.readableBytes)
        case .dropTable(let name):
            return CommandSummary(
                operation: operation, table: name, tableID: nil, rowCount: 0,
                byteCount: payload.readableBytes)
        case .transaction(let transaction):
            let names = Set(
                transaction.writes.compactMap { write in
                    catalog.byID[write.tableID]?.name
                })
            return CommandSummary(
                operation: operation, table: names.count == 1 ? names.first : nil, tableID: nil,
                rowCount: transaction.writes.reduce(0) { $0 + $1.rowCount },
                byteCount: payload.readableBytes)
        case .redefineTable(let redefine), .changeColumns(let redefine):
            return CommandSummary(
                operation: operation, table: redefine.name, tableID: redefine.tableID, rowCount: 0,
                byteCount: payload.readableBytes)
        case .publishTable(let publish):
            return CommandSummary(
                operation: operation, table: publish.name, tableID: publish.tableID, rowCount: 0,
                byteCount: payload.readableBytes)
        case .compactTable(let id), .compactUnkeyedTable(let id), .truncateTable(let id),
            .setOptions(let id, _), .expireRows(let id, _), .rewriteRuns(let id, _):
            let name = catalog.byID[id]?.name
            return CommandSummary(
                operation: operation, table: name, tableID: id, rowCount: 0,
                byteCount: payload.readableBytes)
        case .partitionTable(let command):
            return CommandSummary(
                operation: operation, table: catalog.byID[command.tableID]?.name,
                tableID: command.tableID, rowCount: 0, byteCount: payload.readableBytes)
        case .expireChanges(let command):
            return CommandSummary(
                operation: operation, table: catalog.journal(command.journalID)?.key, tableID: nil,
                rowCount: 0, byteCount: payload.readableBytes)
        case .changeObject(let change):
            return CommandSummary(
                operation: operation, table: change.subject.name, tableID: nil, rowCount: 0,
                byteCount: payload.readableBytes)
        case .pin, .unpin, .setLayout, .adoptShards:
            return CommandSummary(
                operation: operation, table: nil, tableID: nil, rowCount: 0,
                byteCount: payload.readableBytes)
        }
    }
}
