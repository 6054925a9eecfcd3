package import MarbleArrow
package import MarbleFlight
package import MarbleViews
internal import NIOCore

// An incremental refresh is one `do_exchange`, in which the SQL process runs the view's plan (`docs/internals/view-execution.md`).

/// The node's first message. The rows of each `Changes.sent` follow in order, and then a `RefreshState`.
package struct RefreshRequest: Codable, Sendable {
    /// Where the changes of a source are.
    package enum Changes: Codable, Sendable {
        case sent
        /// In a scratch table of the node.
        case stored(String)
        /// In a journal's segment, of which a condition selects new rows, and a select list their columns.
        case journal(String, condition: String?, selectList: String)
    }

    package var viewID: String
    /// The JSON of a `ViewProgram`.
    package var program: String
    package var table: String
    package var stageTables: [String]
    package var sources: [String]
    /// For each source; nil if it has none.
    package var changes: [Changes?] = []
    /// The times of the old and the new position, in microseconds since 1970.
    package var times: [Int64] = []
    package var scattersIdenticalRows: Bool = false
    /// Nil for the whole plan.
    package var share: PlanShare?
    /// What the share combines. If they are sent, they follow the changes.
    package var partials: Changes?
    package var expiry: UpstreamExpiry?
    package var aging: AgingWatch?
    /// Nil unless the view follows watermarks.
    package var epoch: WindowEpoch?
    /// Whether it needs the threads and the memory of large statements.
    package var isLarge: Bool = false

    package init(
        viewID: String, program: String, table: String, stageTables: [String], sources: [String]
    ) {
        (self.viewID, self.program, self.table) = (viewID, program, table)
        (self.stageTables, self.sources) = (stageTables, sources)
    }
}

/// The tables that the refresh can scan, with its writes so far.
package struct RefreshState: Codable, Sendable {
    let state: SQLState
    /// By the names of the node's scratch tables.
    let summaries: [String: ScratchTable.Summary]

    package init(_ state: SQLState, summaries: [String: ScratchTable.Summary]) {
        (self.state, self.summaries) = (state, summaries)
    }
}

/// What the SQL process asks of the node. The node handles these in order.
package enum RefreshStep: Codable, Sendable {
    /// The arguments of `Workspace.rows(inRanges:)`.
    package struct Seek: Codable, Sendable {
        package let table: String
        /// A scratch table of the node; nil for the message's rows.
        package let ranges: String?
        package let before: Int
        package let after: Int
        /// The scratch table that gets the rows if they are too large for the reply.
        package let result: String
    }

    /// Removes and adds the message's rows.
    case write(table: String)
    /// Adds the message's rows to a scratch table, because they exceed the memory of the process.
    case spill(scratch: String)
    case apply(scratch: String, table: String)
    /// The reply has the rows with the message's keys, or no batch if they are too large.
    case lookUp(table: String, columns: [Int])
    /// The same for the values of a secondary index, whose columns the message's rows name. There is also no batch without that index.
    case find(table: String, columns: [Int])
    case seek(Seek)
    /// The reply is a new `RefreshState`, which closes the previous one.
    case reopen
    case finish(ignoredChangeCount: Int, lateTimes: ClosedRange<Int64>?, skipsRows: Bool)
    /// Takes the place of `finish` for a request with an epoch.
    case finishEpoch(WindowEpoch)
}

extension FlightData {
    /// The rows have no dictionaries. Each message has their schema.
    package init(message: some Encodable, rows: ArrowRecordBatch? = nil) throws {
        self = rows.map { FlightData(batch: $0) } ?? FlightData()
        appMetadata = try ByteBuffer(message: message)
        descriptor = rows.map { .command(FlightData(schema: $0.schema).dataHeader) }
    }

    /// The rows of a refresh's message.
    package func rows() throws -> ArrowRecordBatch {
        var decoder = FlightBatchDecoder(validation: .structure)
        guard case .command(let schema)? = descriptor,
            try decoder.decode(FlightData(dataHeader: schema)) == nil,
            let rows = try decoder.decode(self)
        else { throw FlightError(.internal, "a message of a refresh has no rows") }
        return rows
    }
}
