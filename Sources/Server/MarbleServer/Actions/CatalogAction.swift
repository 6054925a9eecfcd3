internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// A `CatalogChange` as a public action. A remote leader of any release understands that form, and the audit log records it.
struct CatalogAction {
    let kind: ServerAction
    let body: ByteBuffer

    var request: FlightAction { FlightAction(type: kind.rawValue, body: body) }

    init(_ change: CatalogChange) throws {
        switch change {
        case .object: throw FlightError(.internal, "no action changes a catalog object")
        case .drop(let table): self.init(.dropTable, table)
        case .truncate(let table): self.init(.truncateTable, table)
        case .compact(let table): self.init(.compact, table)
        case .rename(let table, let name):
            self.init(.alterTable, table) { $0.member("rename_to", name) }
        case .partition(let table, let key):
            self.init(.alterTable, table) { $0.member("partition_by", key) }
        case .index(let table, let change):
            self.init(.alterTable, table) { writer in
                writer.key(change.kind.rawValue)
                writer.json(ByteBuffer(string: change.json))
            }
        case .options(let table, let values):
            self.init(.alterTable, table) { writer in
                writer.object("set") {
                    for case (let name, let text?) in values { $0.member(name, text) }
                }
                writer.member("reset", strings: values.filter { $0.text == nil }.map(\.name))
            }
        case .create(let table, let schema, let primaryKey):
            self.init(.createTable, table) { writer in
                writer.member("schema", base64: schema)
                if let primaryKey { writer.member("primary_key", strings: primaryKey) }
            }
        case .columns(let table, let schema, let renamed, let defaults, let index):
            let defaults: ByteBuffer? = try defaults?.stream()
            self.init(.alterTable, table) { writer in
                writer.member("schema", base64: schema)
                writer.object("renamed") { for (new, old) in renamed { $0.member(new, old) } }
                if let defaults { writer.member("defaults", base64: defaults) }
                if let index { writer.member("columns_unchanged_since", index) }
            }
        case .write(let writes, let index, let tables, let extras):
            let streams: [(TableWrite, ByteBuffer)] = try writes.map { ($0, try $0.rows.stream()) }
            self.init(.writeTables) { writer in
                writer.objects("writes", streams) { writer, write in
                    writer.member("table", write.0.table)
                    writer.member("operation", write.0.operation.rawValue)
                    writer.member("rows", base64: write.1)
                }
                writer.condition(unchangedSince: index, tables: tables)
                extras.write(to: &writer)
            }
        case .pin(let seconds, let index, let purpose, let owner):
            self.init(purpose == .backup ? .pinBackup : .pin) { writer in
                writer.member("seconds", seconds)
                if let index { writer.member("index", index) }
                if purpose == .flight { writer.member("flight", true) }
                if let owner { writer.member("owner", owner) }
            }
        case .unpin(let index, let purpose, let owner, let read):
            self.init(purpose == .backup ? .unpinBackup : .unpin) { writer in
                writer.member("index", index)
                if let read { writer.member("read", read.json) }
                if let owner { writer.member("owner", owner) }
            }
        }
    }

    private init(
        _ kind: ServerAction, _ table: String? = nil,
        _ members: (inout JSONWriter) -> Void = { _ in }
    ) {
        self.kind = kind
        body = JSONWriter.object { writer in
            if let table { writer.member("table", table) }
            members(&writer)
        }
    }
}

extension JSONWriter {
    /// The members that make a write conditional.
    mutating func condition(unchangedSince index: UInt64?, tables: [String]?) {
        guard let index else { return }
        member("unchanged_since", index)
        if let tables { member("unchanged_tables", strings: tables) }
    }
}
