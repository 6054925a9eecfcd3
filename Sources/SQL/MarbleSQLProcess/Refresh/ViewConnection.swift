internal import Foundation
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleViews
internal import NIOCore

/// What one view keeps between its refreshes: its decoded plan, a connection, and DuckDB's plans for its queries.
///
/// It runs no client's statement. A kept plan reads only `TableSlot`s, and so depends on no row.
final class ViewConnection: @unchecked Sendable {
    // Sendable: one refresh at a time has it, and hands it from thread to thread.

    struct Query: @unchecked Sendable {
        let text: String
        let statement: SQLStatement
        /// What it scans, and what the optimizer assumed about that.
        let scans: [(slot: TableSlot, traits: SQLTableTraits)]
        /// The refresh after which it is dropped, unless it runs again.
        fileprivate var expiry: Int

        /// Whether the order of its joins still suits the tables. Any order gives the same result.
        fileprivate var isSuitable: Bool {
            scans.allSatisfy { slot, assumed in
                let traits = slot.traits
                let (old, new) = (
                    max(assumed.estimatedRowCount, 512), max(traits.estimatedRowCount, 512)
                )
                return traits.isReusable && (traits.keyCountMax == 0) == (assumed.keyCountMax == 0)
                    && old / 4 <= new && new / 4 <= old
            }
        }
    }

    let plan: ViewPlan
    let connection: SQLConnection
    /// The sources and the view's own tables.
    private(set) var tables: [String: TableSlot] = [:]
    /// Their items of `FROM`.
    private(set) var relations: [String: String] = [:]
    let database: SQLDatabase
    private let schemas: [String: Data]
    private var slots: [(slot: TableSlot, number: Int64)] = []
    private var scratch: [[ArrowField]: [(slot: TableSlot, sql: String)]] = [:]
    private var queries: [ExactText: Query] = [:]
    private let programByteCount: Int
    private var refreshCount: Int = 0

    /// Queries with literals differ each time, so a query that has run once is kept only for so many refreshes.
    private static let trialCount: Int = 8
    private static let queryCountMax: Int = 256

    init(_ request: RefreshRequest, tables: [SQLState.Table], in database: SQLDatabase) throws {
        let program = try ByteBuffer(string: request.program).decoded(ViewProgram.self)
        guard let plan = program.plan else {
            throw FlightError(.internal, "the view has no incremental plan")
        }
        (self.plan, self.database, programByteCount) = (plan, database, request.program.utf8.count)
        connection = try database.connect(timeZone: program.timeZone)
        schemas = Dictionary(tables.map { ($0.name, $0.schema) }) { first, _ in first }
        for table in tables {
            let slot = TableSlot(name: table.name, schema: try table.decodedSchema())
            self.tables[table.name] = slot
            relations[table.name] = add(slot)
        }
    }

    deinit { for (_, number) in slots { database.remove(number) } }

    /// False once a table has another name or other columns.
    func fits(_ tables: [SQLState.Table], in database: SQLDatabase) -> Bool {
        database === self.database && tables.allSatisfy { schemas[$0.name] == $0.schema }
    }

    /// An estimate of its memory between refreshes.
    var byteCount: Int {
        queries.keys.reduce(64 << 10 + 8 * programByteCount) {
            $0 + 16 << 10 + 100 * $1.text.utf8.count
        }
    }

    /// A slot for a scratch table, and its item of `FROM`.
    func occupy(with table: any SQLTableSource) -> (slot: TableSlot, sql: String) {
        if let free = scratch[table.schema.fields]?.first(where: { $0.slot.table == nil }) {
            free.slot.table = table
            return free
        }
        let slot = TableSlot(name: table.name, schema: table.schema)
        slot.table = table
        let added = (slot, add(slot))
        scratch[slot.schema.fields, default: []].append(added)
        return added
    }

    /// Releases the rows of a refresh.
    func vacate() {
        for (slot, _) in slots { slot.table = nil }
        refreshCount += 1
        for text in queries.values.filter({ $0.expiry < refreshCount }).map(\.text) {
            queries[text.exact] = nil
        }
    }

    /// Takes the kept plan of a query.
    func take(_ text: String) -> Query? {
        guard var query = queries.removeValue(forKey: text.exact), query.isSuitable else {
            return nil
        }
        query.expiry = .max
        return query
    }

    /// It blocks.
    func prepare(_ text: String) throws(FlightError) -> Query {
        for (slot, _) in slots { _ = slot.takeBinding() }
        let statement = try SQLStatement(
            text, on: connection, form: SQLResultForm(isStored: true, hasEnumStrings: true))
        guard SQLStatement.readingKinds.contains(statement.kind) else {
            throw FlightError(.internal, "a refresh can only run queries")
        }
        return Query(
            text: text, statement: statement,
            scans: slots.filter { $0.slot.takeBinding() }.map { ($0.slot, $0.slot.traits) },
            expiry: refreshCount + Self.trialCount)
    }

    /// Keeps the plan of a query that has run to its end, if DuckDB can run that plan again.
    func keep(_ query: Query) {
        guard query.statement.releaseExecution() else { return }
        if queries.count >= Self.queryCountMax { queries = [:] }
        queries[query.text.exact] = query
    }

    /// Returns an item of `FROM`. DuckDB would plan a query again each time if it read a temporary view.
    private func add(_ slot: TableSlot) -> String {
        let number = database.add(slot)
        slots.append((slot, number))
        return "(\(SQLScanFunction.query(number, slot.schema)))"
    }
}
