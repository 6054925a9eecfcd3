package import MarbleFlight
internal import MarbleProtobuf
internal import MarbleSQLProcess
package import MarbleSQLService
package import NIOCore

/// What clients ask for by Arrow Flight SQL: the messages in descriptors and tickets (Arrow, `format/FlightSql.proto`).
package enum FlightSQLCommand: Sendable, Equatable {
    case statementQuery(sql: String, transaction: String?)
    case statementUpdate(sql: String, transaction: String?)
    case preparedStatementQuery(handle: ByteBuffer)
    case preparedStatementUpdate(handle: ByteBuffer)
    case statementIngest(IngestRequest)
    /// A ticket that this node has made for a query.
    case statementTicket(handle: ByteBuffer)
    case metadata(FlightSQLMetadata)

    private static let typePrefix = "type.googleapis.com/arrow.flight.protocol.sql."

    /// Whether bytes may be one of these messages, and not JSON.
    package static func isCommand(_ bytes: ByteBuffer) -> Bool {
        // The field's number and type, and the name's length, which fits into one byte.
        bytes.getInteger(at: bytes.readerIndex, as: UInt8.self) == 0x0A
            && bytes.readableBytesView.dropFirst(2).starts(with: typePrefix.utf8)
    }

    /// Reads a `google.protobuf.Any`.
    package init(decoding bytes: ByteBuffer) throws(FlightError) {
        let any = try ProtobufFields(bytes)
        let type = try any.text(1)
        guard type.hasPrefix(Self.typePrefix) else {
            throw FlightError(.invalidArgument, "\(type) is not a Flight SQL message")
        }
        let name = String(type.dropFirst(Self.typePrefix.count))
        let fields = try ProtobufFields(any.bytes(2))
        switch name {
        case "CommandStatementQuery":
            self = .statementQuery(
                sql: try fields.text(1), transaction: try fields.optionalText(2))
        case "CommandStatementUpdate":
            self = .statementUpdate(
                sql: try fields.text(1), transaction: try fields.optionalText(2))
        case "CommandPreparedStatementQuery":
            self = .preparedStatementQuery(handle: fields.bytes(1))
        case "CommandPreparedStatementUpdate":
            self = .preparedStatementUpdate(handle: fields.bytes(1))
        case "CommandStatementIngest": self = .statementIngest(try IngestRequest(fields))
        case "TicketStatementQuery":
            self = .statementTicket(handle: fields.bytes(1))
        default:
            guard let metadata = try FlightSQLMetadata(name, fields) else {
                throw FlightError(.unimplemented, "\(name) isn't supported")
            }
            self = .metadata(metadata)
        }
    }

    /// A message as a client sends it.
    static func encode(_ name: String, _ value: ByteBuffer) -> ByteBuffer {
        var writer = ProtobufWriter()
        writer.string(1, typePrefix + name)
        writer.bytes(2, value)
        return writer.buffer
    }

    /// A ticket by which a query's result is read.
    package static func ticket(handle: ByteBuffer) -> FlightTicket {
        var writer = ProtobufWriter()
        writer.bytes(1, handle)
        return FlightTicket(encode("TicketStatementQuery", writer.buffer))
    }
}

extension IngestRequest {
    init(_ fields: ProtobufFields) throws(FlightError) {
        try self.init(
            table: fields.text(2),
            qualifiers: [fields.text(4), fields.text(3)].filter { !$0.isEmpty },
            isTemporary: fields.number(5) ?? 0 != 0)
        transaction = try fields.optionalText(6)
        // A map's entries are messages with a key and a value.
        if let option = try fields.messages(1000).first {
            throw FlightError(
                .invalidArgument,
                "the ingest option \"\(try option.text(1))\" is unknown; there are no ingest options"
            )
        }
        let definition = try ProtobufFields(fields.bytes(1))
        guard let ifMissing = IfMissing(rawValue: definition.number(1) ?? 0),
            let ifThere = IfThere(rawValue: definition.number(2) ?? 0)
        else {
            throw FlightError(
                .invalidArgument, "the ingest's if_not_exist or if_exists has an unknown value")
        }
        (self.ifMissing, self.ifThere) = (ifMissing, ifThere)
    }
}

/// The actions of Flight SQL and the messages in them.
package enum FlightSQLAction: Sendable, Equatable {
    case createPreparedStatement(sql: String, transaction: String?)
    case closePreparedStatement(handle: ByteBuffer)
    case beginTransaction
    case endTransaction(String, commits: Bool)
    case setSessionOptions([String: FlightSessionValue])
    case getSessionOptions
    case closeSession
    /// One that this version doesn't have.
    case other(String)

    package static let types = [
        FlightActionType(
            type: "sql",
            description:
                "Runs a statement, for a few rows as JSON: {\"sql\", \"params\": [value, …]}."),
        FlightActionType(
            type: "CreatePreparedStatement",
            description: "Flight SQL: prepares a statement, to be run with parameters."),
        FlightActionType(
            type: "ClosePreparedStatement", description: "Flight SQL: closes a prepared statement."
        ),
        FlightActionType(
            type: "BeginTransaction", description: "Flight SQL: begins a transaction."),
        FlightActionType(
            type: "EndTransaction",
            description: "Flight SQL: commits a transaction, or rolls it back."),
        FlightActionType(
            type: "SetSessionOptions",
            description:
                "Flight: sets the session options schema (the default schema) and timezone."),
        FlightActionType(
            type: "GetSessionOptions",
            description: "Flight: returns the session options catalog, schema and timezone."),
        FlightActionType(
            type: "CloseSession",
            description:
                "Flight: rolls back the session's transactions, and drops its temporary tables."),
    ]

    /// Nil for an action that isn't Flight SQL's.
    package init?(_ action: FlightAction) throws(FlightError) {
        switch action.type {
        case "CreatePreparedStatement":
            let fields = try Self.fields(action)
            self = .createPreparedStatement(
                sql: try fields.text(1), transaction: try fields.optionalText(2))
        case "BeginTransaction": self = .beginTransaction
        case "EndTransaction":
            let fields = try Self.fields(action)
            let (commit, rollback): (UInt64, UInt64) = (1, 2)
            guard let action = fields.number(2), [commit, rollback].contains(action) else {
                throw FlightError(
                    .invalidArgument, "EndTransaction specifies neither commit nor rollback")
            }
            self = .endTransaction(try fields.text(1), commits: action == commit)
        case "SetSessionOptions":
            guard case .setSessionOptions(let options)? = try FlightStandardAction(action) else {
                return nil
            }
            self = .setSessionOptions(options)
        case "GetSessionOptions": self = .getSessionOptions
        case "CloseSession": self = .closeSession
        case "ClosePreparedStatement":
            self = .closePreparedStatement(handle: try Self.fields(action).bytes(1))
        case "CreatePreparedSubstraitPlan", "BeginSavepoint", "EndSavepoint", "CancelQuery":
            self = .other(action.type)
        default: return nil
        }
    }

    private static func fields(_ action: FlightAction) throws(FlightError) -> ProtobufFields {
        try ProtobufFields(ProtobufFields(action.body).bytes(2))
    }
}

/// What the server answers with.
package enum FlightSQLResult {
    /// Answers `CreatePreparedStatement`.
    package static func preparedStatement(
        handle: ByteBuffer, schema: ByteBuffer, parameterSchema: ByteBuffer, isUpdate: Bool
    ) -> FlightResult {
        var writer = ProtobufWriter()
        writer.bytes(1, handle)
        writer.bytes(2, schema)
        writer.bytes(3, parameterSchema)
        writer.flag(4, isUpdate)
        return FlightResult(
            body: FlightSQLCommand.encode("ActionCreatePreparedStatementResult", writer.buffer))
    }

    /// Answers `BeginTransaction`.
    package static func transaction(_ name: String) -> FlightResult {
        var writer = ProtobufWriter()
        writer.string(1, name)
        return FlightResult(
            body: FlightSQLCommand.encode("ActionBeginTransactionResult", writer.buffer))
    }

    /// Answers `CloseSession`.
    package static var sessionClosed: FlightResult {
        let closed: UInt64 = 1
        var answer = ProtobufWriter()
        answer.unsigned(1, closed)
        return FlightResult(body: answer.buffer)
    }

    /// Answers a `DoPut` that has changed rows.
    package static func updated(rowCount: Int64) -> FlightPutResult {
        var writer = ProtobufWriter()
        writer.signed(1, rowCount)
        return FlightPutResult(appMetadata: writer.buffer)
    }

    /// Answers a `DoPut` that has brought parameters.
    package static func bound(handle: ByteBuffer) -> FlightPutResult {
        var writer = ProtobufWriter()
        writer.bytes(1, handle)
        return FlightPutResult(appMetadata: writer.buffer)
    }
}
