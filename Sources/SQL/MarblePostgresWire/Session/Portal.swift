internal import MarbleArrow
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// A statement with its parameters, and how far it has run. A cursor is a portal too.
final class Portal: NamedObject {
    static let noun: String = "cursor"
    static let countMax: Int = 1000
    static let states: (missing: SQLState, duplicate: SQLState) = (
        .invalidCursorName, .duplicateCursor
    )

    /// Each running query buffers several megabytes of its result.
    static let runningCountMax: Int = 100
    /// How many bytes of columns are encoded at a time, and how much output is collected before it is sent.
    private static let sliceByteCount: Int = 64 << 10
    /// Booleans, nulls and dictionaries are much larger as text.
    private static let sliceRowCount: Int = 2048

    let statement: WireStatement
    let parameters: [ParameterValue]
    /// Nil in a simple query, whose rows follow their description.
    let formats: [ValueFormat]?
    /// Nil until it has started, unless the statement has a plan.
    var ticket: SQLTicket?
    /// Set if it has started as a query that later requests can run in batches.
    var lookup: PointLookup?
    var encoder: RowEncoder?
    /// Later portals of a connection have higher numbers.
    var number: Int = 0
    /// Whether it outlasts a commit.
    var isHeld: Bool = false
    var isStarted: Bool = false
    /// Nil until it has started, and for a statement that the session runs itself.
    var rows: (any RowSource)?
    /// The same as `rows` for a statement of the SQL service.
    var result: SQLPortal? { didSet { rows = result } }
    /// The settings with which `result` has started.
    var style: TextStyle = TextStyle()
    /// How many rows a change has written.
    var changedRowCount: Int64?
    /// The portal of the statement that an `EXECUTE` runs.
    var executed: Portal?
    /// How many rows were fetched.
    private(set) var position: Int = 0
    private var isFailed: Bool = false
    private var isComplete: Bool = false

    init(
        _ statement: WireStatement, parameters: [ParameterValue] = [], formats: [ValueFormat]? = nil
    ) {
        (self.statement, self.parameters, self.formats) = (statement, parameters, formats)
    }

    var byteCount: Int {
        parameters.reduce(statement.byteCount) {
            $0 + MemoryLayout<ParameterValue>.size + ($1.bytes?.readableBytes ?? 0)
        }
    }

    var isRunning: Bool { rows != nil && !isFailed && !isComplete }

    var schema: ArrowSchema? {
        statement.schema
            ?? result?.schema.map { style.reported($0, jsonColumns: ticket?.jsonColumns ?? []) }
    }

    /// Whether it reads a subscription, and so takes long by design.
    var waitsForChanges: Bool {
        switch statement.kind {
        case .subscribe: true
        case .copy(let copy): if case .fromSubscription = copy.transfer { true } else { false }
        case .session(.fetch): (rows as? CursorRows)?.cursor.waitsForChanges == true
        default: false
        }
    }

    /// Passes the next rows to `take` in slices, and returns false if more remain.
    func fetch(rowCountMax: Int?, _ take: (ArrowRecordBatch) async throws -> Void) async throws
        -> Bool
    {
        guard let rows, !isFailed else {
            throw WireError(
                .objectNotInPrerequisiteState, "the portal has failed, or has already run; close it"
            )
        }
        // An error may have lost rows.
        isFailed = true
        isComplete = try await rows.fetch(rowCountMax: rowCountMax) { batch in
            position += batch.rowCount
            guard batch.rowCount > 1 else { return try await take(batch) }
            for offset in stride(from: 0, to: batch.rowCount, by: Self.sliceRowCount) {
                let length = min(Self.sliceRowCount, batch.rowCount - offset)
                for slice in batch.slice(offset: offset, length: length).parts(
                    byteCountMax: 4 * Self.sliceByteCount)
                {
                    try Task.checkCancellation()
                    try await take(slice)
                }
            }
        }
        isFailed = false
        return isComplete
    }

    /// Appends rows to the output, and waits while the client is slow to read.
    func send(_ batch: ArrowRecordBatch, to client: ClientState) async throws {
        let connection = client.connection
        guard let encoder else {
            throw WireError(
                .objectNotInPrerequisiteState,
                "the statement was bound without a result; bind it again")
        }
        let wide = try WideRow.reserve(batch, from: client.session.host.memory)
        defer { wide?.release() }
        try encoder.write(batch, to: &connection.output)
        if connection.output.readableBytes >= Self.sliceByteCount { try await connection.flush() }
    }
}
