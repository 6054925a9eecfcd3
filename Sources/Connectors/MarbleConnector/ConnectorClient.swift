internal import Foundation
package import MarbleArrow
internal import MarbleClient
package import MarbleFlight
internal import MarbleJSON
internal import NIOCore
internal import Synchronization

/// A named position, with the value that a commit expects.
package struct StoredPosition: Sendable {
    package let name: String
    /// Nil if the position doesn't exist.
    package var value: String?
    /// The log index of its last commit when it was read; 0 if it didn't exist.
    package var index: UInt64 = 0

    /// Throws if the value was written by something else.
    package func decoded<Value: Decodable>() throws -> Value? {
        guard let value else { return nil }
        guard let decoded: Value = PositionJSON.value(of: value) else {
            throw ConnectorError(
                "the position \"\(name)\" belongs to another kind of source or to another program; choose another --name"
            )
        }
        return decoded
    }
}

/// What a table's Arrow schema lacks.
package struct TableDefinition: Decodable, Sendable {
    package let name: String
    package let key: [String]
    package let options: [String: String]?
    package let usage: TargetUsage?
    let partitionKey: [String]?

    private enum CodingKeys: String, CodingKey {
        case name, options, usage
        case key = "primary_key"
        case partitionKey = "partition_by"
    }
}

/// The one node that a source writes to until it fails. It has at most one open transaction.
package final class ConnectorClient: Sendable {
    private struct PositionEntry: Decodable {
        var name: String
        var value: String
        var index: UInt64
    }

    package let client: FlightClient
    private let openTransaction: Mutex<String?> = Mutex(nil)

    package init(_ client: FlightClient) { self.client = client }

    package var transaction: String? { openTransaction.withLock { $0 } }

    /// The same node, for calls that must not be part of the open transaction.
    package var outsideTransaction: ConnectorClient { ConnectorClient(client) }

    /// The read is linearizable.
    package func position(_ name: String) async throws -> StoredPosition {
        try await positions([name])[0]
    }

    /// Reads several positions from one state.
    package func positions(_ names: [String]) async throws -> [StoredPosition] {
        let body = JSONWriter.object {
            $0.key("names")
            $0.array(names) { $0.value($1) }
        }
        let entries = try await entries(body)
        return names.map { name in
            let entry = entries.first { $0.name == name }
            return StoredPosition(name: name, value: entry?.value, index: entry?.index ?? 0)
        }
    }

    /// The values of all positions that the caller may read, by name.
    func positionValues() async throws -> [String: String] {
        try await entries(ByteBuffer(string: "{}")).reduce(into: [:]) { $0[$1.name] = $1.value }
    }

    private func entries(_ request: ByteBuffer) async throws -> [PositionEntry] {
        struct Answer: Decodable { var positions: [PositionEntry] }
        let json = try await client.result(of: "positions", request)
        return try JSONDecoder().decode(Answer.self, from: Data(json.readableBytesView)).positions
    }

    /// The tables that were created, truncated or altered after a log index.
    func tablesReplaced(after committed: UInt64) async throws -> Set<String> {
        let ticket: FlightTicket = try ReadRequest.system("tables").ticket()
        var names: Set<String> = []
        for try await batch in try await client.doGet(ticket).batches {
            for row in 0..<batch.rowCount {
                guard case .text(let name)? = batch.column("table")?.value(at: row),
                    case .uint(let created)? = batch.column("created_index")?.value(at: row),
                    created > committed
                else { continue }
                names.insert(name)
            }
        }
        return names
    }

    /// The tables that violate a condition, including dropped ones. It ignores the open transaction.
    func tables(violating condition: UnchangedTables) async throws -> [String] {
        let names = condition.names
        guard !names.isEmpty else { return [] }
        let empty = WriteTablesMessage.body([], truncated: [], positions: [], transaction: nil)
        do {
            _ = try await client.result(of: "write_tables", condition.added(to: empty))
            return []
        } catch {
            guard [.conflict, .tableNotFound].contains(error.reason) else { throw error }
        }
        guard names.count > 1 else { return names }
        var found: [String] = []
        for half in [names[..<(names.count / 2)], names[(names.count / 2)...]] {
            found += try await tables(
                violating: UnchangedTables(Array(half), since: condition.index))
        }
        return found
    }

    /// Unlike SQL, it can move a table to another schema.
    package func rename(_ table: String, to name: String) async throws {
        let body = JSONWriter.object {
            $0.member("table", table)
            $0.member("rename_to", name)
        }
        _ = try await client.result(of: "alter_table", body)
    }

    /// Unlike SQL, it also finds an index whose name another table uses.
    package func dropIndex(_ name: String, of table: String) async throws {
        let body = JSONWriter.object {
            $0.member("table", table)
            $0.key("drop_index")
            $0.object { $0.member("name", name) }
        }
        _ = try await client.result(of: "alter_table", body)
    }

    /// Commits only a position. Nil removes it.
    package func set(_ position: inout StoredPosition, to value: String?) async throws {
        guard position.value != value else { return }
        let commit: SourceCommit = SourceCommit(self)
        commit.set(&position, to: value)
        try await commit.finish()
    }

    /// Nil if the table doesn't exist.
    package func schema(of table: String) async throws -> ArrowSchema? {
        do { return try await client.schema(of: table) } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }

    /// Of all tables that the source may read.
    package func definitions() async throws -> [TableDefinition] {
        struct Answer: Decodable { var tables: [TableDefinition] }
        let json =
            if let found = try await tablesWithUsage() { found } else {
                try await client.result(of: "tables", ByteBuffer())
            }
        return try JSONDecoder().decode(Answer.self, from: Data(json.readableBytesView)).tables
    }

    /// Whether a statement has defined a source or sink. Releases before 0.6.0 have no such statements.
    func isDeclared(_ name: String, _ role: ConnectorRole) async -> Bool {
        guard let text = try? await client.result(of: "\(role)s", ByteBuffer()),
            let json = try? JSONValue(parsing: text, subject: "a listing")
        else { return false }
        return json["\(role)s"]?.arrayValue?.contains {
            $0[role.rawValue]?.stringValue == name && $0["declared"]?.booleanValue == true
        } == true
    }

    /// Whether the node is known to run a release that reports no `TargetUsage`.
    func lacksUsage() async -> Bool {
        do { return try await tablesWithUsage() == nil } catch { return false }
    }

    /// Nil for releases before 0.6.0, which refuse the key.
    private func tablesWithUsage() async throws -> ByteBuffer? {
        do {
            return try await client.result(
                of: "tables", JSONWriter.object { $0.member("usage", true) })
        } catch {
            guard error.code == .invalidArgument else { throw error }
            return nil
        }
    }

    package func usage(of table: String) async throws -> TargetUsage {
        try await definitions().usage(of: table)
    }

    /// Whether a materialized view uses a column. Releases before 0.6.0 report only the views that the source may read.
    package func isUsedByView(_ column: String, of table: String) async throws -> Bool {
        if try await usage(of: table).viewColumns.contains(column) { return true }
        struct Source: Decodable { var table: String, columns: [String] }
        struct View: Decodable { var sourceColumns: [Source]? }
        struct Answer: Decodable { var views: [View] }
        let json = try await client.result(of: "materialized_views", ByteBuffer())
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try decoder.decode(Answer.self, from: Data(json.readableBytesView)).views
            .flatMap { $0.sourceColumns ?? [] }
            .contains { $0.table == table && $0.columns.contains(column) }
    }

    /// Runs a statement, in the open transaction if there is one.
    @discardableResult
    package func run(_ sql: String) async throws -> [ArrowRecordBatch] {
        try await run(sql, byteCountMax: .max) ?? []
    }

    /// The same; nil if the result is larger.
    package func run(_ sql: String, byteCountMax: Int) async throws -> [ArrowRecordBatch]? {
        let ticket: FlightTicket = try ReadRequest.sql(sql, transaction: transaction).ticket()
        var (batches, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        for try await batch in try await client.doGet(ticket).batches where batch.rowCount > 0 {
            byteCount += batch.byteCount
            guard byteCount <= byteCountMax else { return nil }
            batches.append(batch)
        }
        return batches
    }

    /// The result of a query that returns one integer.
    package func integer(_ sql: String) async throws -> Int64 {
        guard case .int(let value)? = try await run(sql).first?.columns.first?.value(at: 0) else {
            throw ConnectorError(
                "a query returned no integer; check that --endpoint is a MarbleDB node")
        }
        return value
    }

    /// Passes on the result of a query in batches, so that it need not fit in memory.
    package func scan(_ sql: String, _ body: (ArrowRecordBatch) throws -> Void) async throws {
        let ticket = try ReadRequest.sql(sql, transaction: transaction).ticket()
        for try await batch in try await client.doGet(ticket).batches { try body(batch) }
    }

    package func begin(isSerializable: Bool = false) async throws {
        guard transaction == nil else { return }
        let statement = isSerializable ? "BEGIN ISOLATION LEVEL SERIALIZABLE" : "BEGIN"
        guard case .text(let name)? = try await run(statement).first?.columns.first?.value(at: 0)
        else {
            throw ConnectorError(
                "BEGIN returned no transaction; check that --endpoint is a MarbleDB node")
        }
        openTransaction.withLock { $0 = name }
    }

    func commit() async throws {
        guard transaction != nil else { return }
        try await run("COMMIT")
        openTransaction.withLock { $0 = nil }
    }

    /// It also works in a cancelled task. A transaction that the node doesn't hear from expires.
    package func rollBack() async {
        guard transaction != nil else { return }
        await briefly { _ = try? await self.run("ROLLBACK") }
        openTransaction.withLock { $0 = nil }
    }
}

/// Gives a last step a few seconds, even if the calling task is cancelled.
func briefly(for limit: Duration? = nil, _ body: @escaping @Sendable () async -> Void) async {
    let work: Task<Void, Never> = Task { await body() }
    let timer: Task<Void, Never> = Task {
        try? await Task.sleep(for: limit ?? .seconds(3))
        work.cancel()
    }
    await work.value
    timer.cancel()
}
