internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleJSON
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore

/// What a ticket, a command or a path asks for.
enum FlightRequest {
    case scan(ScanRequest)
    case system(SystemRequest)
    case sql(TicketRequest)
    case flightSQL(FlightSQLCommand)
    case changes(ChangesRequest)
    /// The state that is pinned at an index, for a backup.
    case backup(UInt64)

    /// - Parameter subject: what the JSON is, for messages.
    init(json: ByteBuffer, subject: String) throws {
        if FlightSQLCommand.isCommand(json) {
            self = .flightSQL(try FlightSQLCommand(decoding: json))
            return
        }
        let value = try JSONValue(parsing: json, subject: subject)
        if value["system"] != nil {
            self = .system(try SystemRequest(JSONObjectReader(value, subject: subject)))
        } else if value["sql"] != nil {
            self = .sql(try TicketRequest(JSONObjectReader(value, subject: subject)))
        } else if value["changes"] != nil {
            self = .changes(try ChangesRequest(JSONObjectReader(value, subject: subject)))
        } else if value["backup"] != nil {
            var reader = try JSONObjectReader(value, subject: subject)
            let index = try reader.count("backup")
            try reader.finish()
            self = .backup(UInt64(index ?? 0))
        } else {
            self = .scan(try ScanRequest(json: json))
        }
    }

    /// The table whose rows or changes it reads without SQL.
    private var table: String? {
        switch self {
        case .scan(let request): request.table
        case .changes(let request): request.table
        case .system, .sql, .flightSQL, .backup: nil
        }
    }

    /// Throws if the request names a staging table, whose rows no client may see.
    func refuseStagingTable() throws(FlightError) {
        guard let table, StagingTable.isName(table) else { return }
        throw TableAccess.denial(ofStagingTable: table)
    }

    /// Throws if the request names a temporary table, which only its session's statements read.
    func refuseTemporaryTable() throws(FlightError) {
        guard let table, QualifiedName.isTemporary(table) else { return }
        throw FlightError(
            .notFound,
            "there is no table \(JSONValue.quoted(table)); read a temporary table with SQL, in its own session",
            reason: .tableNotFound)
    }

    init(_ descriptor: FlightDescriptor) throws {
        switch descriptor {
        case .command(let json): try self.init(json: json, subject: "the command")
        case .path(let path):
            if path.count == 1, let table = path.first {
                self = .scan(ScanRequest(table: table))
            } else if path.count == 2, path.first == "system", let name = path.last {
                self = .system(SystemRequest(try SystemFlight(named: name)))
            } else if path.count == 2, path.first == "changes", let table = path.last {
                self = .changes(ChangesRequest(table: table))
            } else {
                throw FlightError(
                    .invalidArgument,
                    "there is no flight PATH \(path); a flight is PATH [table],"
                        + " PATH [\"changes\", table] or PATH [\"system\", name]")
            }
        }
    }
}
