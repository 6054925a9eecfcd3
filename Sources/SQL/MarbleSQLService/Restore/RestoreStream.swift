internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// Reads the upload of a restore: an Arrow stream of rows, and for some rollups a second one of sessions.
struct RestoreStream<Messages: AsyncIteratorProtocol<FlightData, any Error>> {
    private enum Part { case rows, sessions, end }

    private var messages: Messages
    private var next: Part = .rows
    private let sql: SQLService
    private let name: String

    init(_ messages: Messages, sql: SQLService, name: String) {
        (self.messages, self.sql, self.name) = (messages, sql, name)
    }

    /// Reads the first message of a part.
    mutating func schema() async throws -> ArrowSchema {
        var decoder = FlightBatchDecoder(validation: .structure)
        if var message = try await messages.next(isolation: #isolation) {
            let access = ArrowSchemaAccess(sql.host.access)
            try access.checkSequences(in: message.dataHeader, of: nil)
            if let filtered = access.filtered(message.dataHeader) { message.dataHeader = filtered }
            _ = try decoder.decode(message)
        }
        guard let schema = decoder.schema else {
            throw FlightError(
                .invalidArgument, "the stream of a restore must begin with its schema")
        }
        return schema
    }

    /// Writes the rows to a staging table. It throws if rows are missing.
    mutating func load(_ fields: [ArrowField], into table: String, rowCount: Int) async throws {
        guard next == .rows else {
            throw FlightError(
                .aborted,
                "\"\(name)\" wasn't restored, because the staged rows were discarded; repeat the restore"
            )
        }
        try await write(fields, to: table, rowCount: rowCount)
    }

    /// Writes the sessions to a stage. Their columns are matched by position, because each plan chooses its own names.
    mutating func loadSessions(into stage: String, as columns: [String], rowCount: Int) async throws
    {
        var fields: [ArrowField] = next == .sessions ? try await schema().fields : []
        guard fields.count == columns.count else {
            throw FlightError(
                .invalidArgument,
                "\"\(name)\" wasn't restored, because the upload lacks the sessions of its query")
        }
        for position in fields.indices { fields[position].name = columns[position] }
        try await write(fields, to: stage, rowCount: rowCount)
    }

    private mutating func write(_ fields: [ArrowField], to table: String, rowCount: Int)
        async throws
    {
        next = .end
        let host: any SQLHost = sql.host
        let written: Int64 = try await host.load(into: table, operation: .insert) { send in
            try await send(FlightData(schema: ArrowSchema(fields)))
            while let data = try await messages.next(isolation: #isolation) {
                if data.appMetadata.readableBytesView.elementsEqual(
                    RestoreRequest.sessionsMarker.utf8)
                {
                    return next = .sessions
                }
                try await send(data)
            }
        }
        guard written == rowCount else {
            throw FlightError(
                .dataLoss,
                "\"\(name)\" wasn't restored, because \(written) of \(rowCount) rows have arrived; repeat the restore"
            )
        }
    }
}
