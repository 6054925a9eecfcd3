package import MarbleFlight
internal import MarbleProtobuf
internal import MarbleQuery
internal import MarbleSQLProcess
package import MarbleSQLService
package import NIOCore

/// What clients ask for by Arrow Flight SQL: the messages in descriptors and tickets (Arrow, `format/FlightSql.proto`).
package enum FlightSQLCommand: Sendable {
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
        default: self = .metadata(try FlightSQLMetadata(name, fields))
        }
    }

    /// A message of Flight SQL, wrapped in a `google.protobuf.Any`.
    static func encode(_ name: String, _ fill: (inout ProtobufWriter) -> Void) -> ByteBuffer {
        var (message, any) = (ProtobufWriter(), ProtobufWriter())
        fill(&message)
        any.string(1, typePrefix + name)
        any.bytes(2, message.buffer)
        return any.buffer
    }

    /// A ticket by which a query's result is read.
    static func ticket(handle: ByteBuffer) -> FlightTicket {
        FlightTicket(encode("TicketStatementQuery") { $0.bytes(1, handle) })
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
        for option in try fields.messages(1000) {
            guard try option.text(1) == RestoreRequest.optionName else {
                throw FlightError(
                    .invalidArgument,
                    "the ingest option \"\(try option.text(1))\" is unknown; there are no ingest options"
                )
            }
            guard let request = RestoreRequest(jsonText: try option.text(2)) else {
                throw FlightError(
                    .invalidArgument,
                    "the ingest option \"\(RestoreRequest.optionName)\" is malformed; use marble restore of the cluster's version"
                )
            }
            restore = request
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

/// The actions of Flight SQL.
package enum FlightSQLAction: String, Sendable {
    case createPreparedStatement = "CreatePreparedStatement"
    case closePreparedStatement = "ClosePreparedStatement"
    case beginTransaction = "BeginTransaction"
    case endTransaction = "EndTransaction"
    case setSessionOptions = "SetSessionOptions"
    case getSessionOptions = "GetSessionOptions"
    case closeSession = "CloseSession"
    case createPreparedSubstraitPlan = "CreatePreparedSubstraitPlan"
    case beginSavepoint = "BeginSavepoint"
    case endSavepoint = "EndSavepoint"
    case cancelQuery = "CancelQuery"

    /// The supported ones, and `SQLAction`.
    package static let types: [FlightActionType] = [
        ("sql", "Runs a statement, for a few rows as JSON: {\"sql\", \"params\": [value, …]}."),
        ("CreatePreparedStatement", "Flight SQL: prepares a statement, to be run with parameters."),
        ("ClosePreparedStatement", "Flight SQL: closes a prepared statement."),
        ("BeginTransaction", "Flight SQL: begins a transaction."),
        ("EndTransaction", "Flight SQL: commits a transaction, or rolls it back."),
        (
            "SetSessionOptions",
            "Flight: sets the session options schema (the default schema), timezone and wait_for_views."
        ),
        (
            "GetSessionOptions",
            "Flight: returns the session options catalog, schema, timezone and wait_for_views."
        ),
        (
            "CloseSession",
            "Flight: rolls back the session's transactions, and drops its temporary tables."
        ),
    ].map { FlightActionType(type: $0, description: $1) }
}
