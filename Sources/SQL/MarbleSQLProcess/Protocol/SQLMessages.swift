package import Foundation
package import MarbleArrow
internal import MarbleArrowNIO
package import MarbleFlight
internal import MarbleSQLSyntax
package import NIOCore

// What a node and its SQL process say to each other, over Flight on two sockets of the machine: actions and tickets
// have the form of `MessageCoding.swift`, and rows are Arrow.

/// A statement for the SQL process: the ticket of a `do_get`, and the body of the action `describe`.
package struct SQLRequest: Codable, Sendable {
    package static let describeAction = "describe"
    /// Answered with a `SQLRowwiseScan` if the query only filters and projects one table, and otherwise with no result.
    package static let rowwiseScanAction = "rowwise_scan"

    package var sql: String
    /// For a statement that finds the rows of a write.
    package var change: SQLSearchSteps?
    /// An Arrow stream with the parameters' values: one run of the statement for each row; nil for a statement without
    /// parameters.
    package var parameters: Data?
    /// In a client's ticket, the transaction whose changes it sees. For the SQL process, the token by which it opens the tables.
    package var transaction: String?
    /// In a client's ticket for one endpoint of a divided query, the table ticket that selects the endpoint's shards.
    package var endpoint: String?
    /// For the SQL process, the named types that the statement uses.
    var types: [SQLNamedType]?
    /// In a client's ticket, the token of the session whose temporary tables and default schema it sees.
    package var session: String?
    /// For the SQL process; nil if the statement reads no view, and its session has no default schema.
    package var names: SQLRequestNames?
    /// For the SQL process, the node's own statements that define macros on the statement's connection.
    package var prelude: [String]?
    /// For the SQL process, the time zone of the statement's session; nil for UTC.
    package var timeZone: String?
    /// For the SQL process, if `sql` is another node's query on some rows of this node's shards.
    package var holderQuery: SQLHolderQuery?
    package var holderSelection: SQLRowSelection?
    /// For the SQL process: whether the result and the described parameters have the types that a table would store.
    package var isStored: Bool?
    /// For the SQL process: whether the node has written `sql` to refresh a materialized view.
    package var isRefresh: Bool?
    /// For the SQL process: whether a client reads the result, and can stall it. The node reads all other results to their end.
    package var isForClient: Bool?
    /// For the SQL process: whether the node writes the result to a table, which it may do more slowly than DuckDB produces it.
    package var isForWrite: Bool?
    /// For the SQL process; it takes the place of `sql`.
    package var smallQuery: SQLSmallQuery?

    package init(
        sql: String, change: SQLSearchSteps? = nil, parameters: ArrowRecordBatch? = nil,
        transaction: String? = nil
    ) throws(FlightError) {
        self.sql = sql
        self.change = change
        self.transaction = transaction
        guard let parameters else { return }
        do throws(ArrowError) {
            self.parameters = Data(try parameters.stream().readableBytesView)
        } catch {
            throw FlightError(
                .invalidArgument, "invalid parameters: \(error.message)", cause: error)
        }
    }

    /// The parameters' values.
    package func parameterRows() throws(FlightError) -> ArrowRecordBatch? {
        guard let parameters else { return nil }
        do throws(ArrowError) {
            return try ArrowRecordBatch(stream: ByteBuffer(bytes: parameters))
        } catch {
            throw FlightError(
                .invalidArgument, "invalid parameters: \(error.message)", cause: error)
        }
    }
}

/// How a statement finds the rows of a write: it puts them into a temporary table, from which they are read.
package struct SQLSearchSteps: Codable, Sendable {
    /// Statements that create the temporary tables, apart from one that the statement itself creates.
    package var preparations: [String]
    /// The rows that `steps` may read as views.
    package var existing: [SQLExistingRows] = []
    /// The table whose rows the statement may read as `SQLNumberedRows.view`.
    package var numberedTable: String?
    /// Whether the statement scans that view several times, so that all scans must select the same rows.
    package var repeatsNumberedScan: Bool = false
    /// The words of an `EXPLAIN`, whose result then takes the place of the rows.
    package var explanation: String?
    /// Statements between the one that fills the temporary table and `result`. They don't run if the change is only described.
    package var steps: [String]
    /// Reads the rows.
    package var result: String
    /// A query that names the tables which the statement reads; nil if it reads none.
    package var reads: String?
    /// Further tables that it needs.
    package var tables: [String]

    package init(
        preparations: [String], steps: [String] = [],
        result: String, reads: String?, tables: [String]
    ) {
        self.preparations = preparations
        self.steps = steps
        self.result = result
        self.reads = reads
        self.tables = tables
    }
}

/// Rows of a table that have the keys of those in the temporary one; others may be among them.
package struct SQLExistingRows: Codable, Sendable {
    package var view: String
    package var table: String
    /// The columns of the primary key, or of a `UNIQUE` constraint.
    package var keys: [String]
    /// Whether the view has the columns of `SQLNumberedRows`.
    package var isNumbered: Bool = false

    /// - Parameter number: distinguishes the views of a statement.
    package init(table: String, keys: [String], number: Int) {
        view = "marble_existing_\(number)"
        self.table = table
        self.keys = keys
    }
}

/// The rows of a table without a primary key, with one more column that numbers them.
package enum SQLNumberedRows {
    package static let view: String = "marble_numbered"
    package static let column: String = "marble:row"
    package static let field = ArrowField(column, .int64)
}

/// What comes with the last, empty batch of a result.
package struct SQLSummary: Codable, Sendable {
    /// The entry of the log that the tables were read at.
    package var index: UInt64
    package var rows: Int
    package var tables: [String]
}

/// What a statement takes and gives: the result of `describe`.
package struct SQLDescription: Codable, Sendable {
    /// Encapsulated Arrow schemas; no columns where the statement has no result.
    package var schema: Data
    package var parameterSchema: Data
    /// Whether other values of the parameters may give the result other types.
    package var dependsOnValues: Bool
}

/// The only scan of a query that can run on each shard separately.
package struct SQLRowwiseScan: Codable, Sendable {
    /// As the query spells it.
    package var table: String
    /// What all rows meet that the query needs, in the syntax of `where`.
    package var condition: String?
}

/// The tables of a statement: the body of the node's action `open`.
package struct SQLStateRequest: Codable, Sendable {
    package static let openAction = "open"

    /// As the statement writes them; nil for all.
    package var tables: [String]?
    /// The token of the statement's request.
    package var transaction: String?
    /// Whether `SQLState.catalog` is wanted.
    package var wantsCatalog: Bool = false
    /// Whether that catalog needs the tables' row counts.
    package var wantsRowCounts: Bool = false
    /// Whether `SQLState.Table.definition` is wanted.
    package var wantsDefinitions: Bool = false
    /// Whether `SQLState.Table.bounds` is wanted.
    package var wantsBounds: Bool = false
    /// By table, what all rows meet that the statement can need.
    var comparisons: [String: [ScanComparison]] = [:]
    /// The rows that another node's query reads, whatever its comparisons are.
    var holderSelection: SQLRowSelection?

    private static let largeRowCountMin: Int = 500_000

    /// Adds `condition` and `isLarge` to the reply. The node does this, which saves a call for each table.
    ///
    /// - Parameter extent: returns how many of the node's rows a scan can't skip. It is called only if the tables are large.
    package func estimatingScans(of state: SQLState, extent: (SQLScanRequest) throws -> Int) throws
        -> SQLState
    {
        let mayBeLarge = state.tables.reduce(0) { $0 + $1.rowCount } >= Self.largeRowCountMin
        var (state, rowCount) = (state, 0)
        for (position, table) in state.tables.enumerated()
        where mayBeLarge || comparisons[table.name] != nil {
            let schema = try table.decodedSchema()
            let condition = ScanComparison.condition(comparisons[table.name] ?? [], on: schema)
            state.tables[position].condition = condition
            guard mayBeLarge, !state.isLarge else { continue }
            let scan = SQLScanRequest(
                state: state.id, table: table.name, columns: schema.fields.prefix(1).map(\.name),
                selection: holderSelection ?? SQLRowSelection(condition: condition))
            rowCount += scan.selection.condition == nil ? table.rowCount : try extent(scan)
            state.isLarge = rowCount >= Self.largeRowCountMin
        }
        return state
    }
}

extension SQLStateRequest {
    package init(tables: [String], token: String) { self.init(tables: tables, transaction: token) }
}

/// Tables as they were at one entry of the log, kept until the statement ends.
package struct SQLState: Codable, Sendable {
    package struct Table: Codable, Sendable {
        package var name: String
        /// An encapsulated Arrow schema.
        package var schema: Data
        /// Only an estimate if `isCountedByScan`.
        package var rowCount: Int
        /// Whether a statement that only counts rows must scan them, because the node records the read or doesn't know the count.
        package var isCountedByScan: Bool
        /// Whether some rows are on other nodes, and must be requested with `SQLScanRequest.isRemote`.
        package var hasRemoteRows: Bool
        package var primaryKey: [String] = []
        /// The columns of all its indexes.
        package var indexedColumns: [String] = []
        /// Whether the node validates what the statement reads.
        package var recordsReads: Bool = false
        /// Whether the statement refreshes a materialized view, whose joins are lookups.
        package var isLookedUp: Bool = false
        /// Whether the statement changes the table. The SQL process sets it.
        var isChanged: Bool = false
        package var definition: SQLCatalog.Table?
        /// Those of `firstBoundedColumns(of:)`, which saves most statements a `SQLBoundsRequest`.
        package var bounds: [SQLColumnBounds?]?
        /// The statement's comparisons, in the syntax of `where`.
        var condition: String?
        /// Whether it has enough rows, or bytes, to fill the buffers of a scan.
        private(set) var fillsBuffers: Bool

        private static let bufferedRowCountMin: Int = 50_000
        private static let bufferedByteCountMin: Int = 512 << 10

        package init(
            name: String, schema: Data, rowCount: Int, isCountedByScan: Bool, hasRemoteRows: Bool
        ) {
            self.hasRemoteRows = hasRemoteRows
            self.isCountedByScan = isCountedByScan
            self.name = name
            self.schema = schema
            self.rowCount = rowCount
            fillsBuffers = rowCount >= Self.bufferedRowCountMin
        }

        /// Notes the mean size of a row, which is computed only if the table has few rows.
        package mutating func note(rowByteCount: @autoclosure () throws -> Int) rethrows {
            guard !fillsBuffers else { return }
            let byteCount = try rowByteCount()
            // A node without rows of the table doesn't know how wide the other nodes' rows are.
            fillsBuffers =
                byteCount == 0
                ? hasRemoteRows && rowCount > 0 : rowCount * byteCount >= Self.bufferedByteCountMin
        }

        func decodedSchema() throws(ArrowError) -> ArrowSchema {
            try ArrowIPC.decodeEncapsulatedSchema(ArrowBuffer(ByteBuffer(bytes: schema)))
        }
    }

    package var id: UInt64
    /// The last entry that counts.
    package var index: UInt64
    package var tables: [Table]
    /// All that the statement's caller may see, at the same entry.
    package var catalog: SQLCatalog?
    /// Whether the statement scans enough rows to gain from several threads.
    var isLarge: Bool = false

    package init(id: UInt64, index: UInt64, tables: [Table]) {
        self.id = id
        self.index = index
        self.tables = tables
    }
}

extension ByteBuffer {
    package init(json value: some Encodable) throws(FlightError) {
        do { self.init(bytes: try JSONEncoder().encode(value)) } catch {
            throw FlightError(.internal, "a message can't be written: \(error)", cause: error)
        }
    }

    package func decoded<Value: Decodable>(_ type: Value.Type) throws(FlightError) -> Value {
        do { return try JSONDecoder().decode(type, from: Data(readableBytesView)) } catch {
            throw FlightError(.invalidArgument, "a message can't be read: \(error)", cause: error)
        }
    }
}
