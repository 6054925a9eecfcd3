import MarbleQuery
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
    /// The ID of the materialized view that the entry defines or drops.
    package var viewID: String?
}

extension CommandSummary {
    /// Nil if the payload is not a command.
    static func of(_ payload: ByteBuffer, in catalog: Catalog) -> CommandSummary? {
        guard let command = try? CommandDecoder.decode(payload) else { return nil }
        let (operation, id, name) = command.head
        let staged: [StagedRowsReference] = command.transaction?.staged ?? []
        let ids: [UInt64] = id.map { [$0] } ?? command.writes.map(\.tableID) + staged.map(\.tableID)
        let names: Set<String> = Set(
            ids.compactMap { catalog.byID[$0]?.name }.map {
                catalog.views.owner(of: $0)?.name ?? $0
            })
        var table: String? = name ?? (names.count == 1 ? names.first : nil)
        if case .expireChanges(let expiry) = command {
            table = catalog.journal(expiry.journalID)?.key
        }
        var viewID: String?
        if case .changeObject(let change, _, _) = command, change.subject.kind == .materializedView
        {
            (viewID, table) = (name, change.materializedView(in: catalog.views)?.name)
        }
        return CommandSummary(
            operation: operation.name, table: table, tableID: id,
            rowCount: command.writes.reduce(0) { $0 + $1.rowCount }
                + staged.reduce(0) { $0 + $1.changedRowCount },
            byteCount: payload.readableBytes, viewID: viewID)
    }
}

extension ObjectChange {
    /// The materialized view that it defines or drops; nil if that has already been dropped.
    package func materializedView(in views: MaterializedViews) -> MaterializedView? {
        guard subject.kind == .materializedView else { return nil }
        guard case .define(let object, _) = self else { return views[id: subject.name] }
        return MaterializedView(jsonText: object.definition)
    }
}
