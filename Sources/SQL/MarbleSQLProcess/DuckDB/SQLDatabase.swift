internal import CMarbleDuckDB
internal import MarbleArrow
package import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import Synchronization

/// The functions of DuckDB's library.
var duckdb: marble_duckdb {
    _read { yield marble_duckdb_functions().pointee }
}

/// What DuckDB may take of the machine.
package struct SQLLimits: Sendable {
    /// Memory for all statements together, in bytes.
    package var memoryByteCountMax: Int
    /// Threads for all statements together.
    package var threadCount: Int
    /// Where joins and sorts go that don't fit into the memory; nil: they fail.
    package var spillDirectory: String?
    /// How many bytes may lie there.
    package var spillByteCountMax: Int
    /// Whether statements reach the files of this machine: for the command line, and never for clients of a node.
    package var reachesFiles = false

    package init(
        memoryByteCountMax: Int, threadCount: Int, spillDirectory: String?, spillByteCountMax: Int
    ) {
        self.memoryByteCountMax = memoryByteCountMax
        self.threadCount = threadCount
        self.spillDirectory = spillDirectory
        self.spillByteCountMax = spillByteCountMax
    }
}

/// A DuckDB without data of its own: its statements read MarbleDB's tables.
///
/// Statements reach no files of the machine, load no extensions, and change no settings.
package final class SQLDatabase: @unchecked Sendable {
    // Sendable: the handles are set once, and DuckDB's functions take them from any thread.

    private var handle: duckdb_database?
    /// How many threads work on a statement.
    let threadCount: Int
    /// What scans read, by the number that a statement's view names.
    private let sources = Mutex<[Int64: Source]>([:])
    let dialect = CatalogDialect()
    /// Types that tables have had; many have the same.
    private let columnTypes = Mutex<[ArrowField: SQLColumnType]>([:])
    /// All scans convert their arrays on this connection, as the threads of DuckDB's own Arrow scan do. It runs no statement.
    private var conversions: SQLConnection?
    private static let columnTypeCountMax = 10_000
    /// The idle connections of `serializedSyntax(of:)`; at most one for each thread that has parsed at the same time.
    private let parsers: Mutex<[SQLConnection]> = Mutex([])
    let repeatedTexts: SQLRepeatedTexts
    /// Whether DuckDB's optimizer drives the scans. Otherwise `ScanConditions` finds what they can skip.
    package let hasHooks: Bool

    /// Loads DuckDB's library and starts it.
    ///
    /// - Throws: `failedPrecondition` with what to do, if there is no library that can be used.
    package init(libraryPath: String, limits: SQLLimits) throws(FlightError) {
        threadCount = limits.threadCount
        let textByteCountMax = limits.memoryByteCountMax / 16
        repeatedTexts = SQLRepeatedTexts(byteCountMax: textByteCountMax)
        if let problem = marble_duckdb_load(libraryPath) {
            throw FlightError(
                .failedPrecondition,
                "DuckDB's library can't be loaded from \(libraryPath): \(String(cString: problem))")
        }
        hasHooks = !limits.reachesFiles && ScanHooks.areAvailable
        var configuration: duckdb_config?
        _ = duckdb.create_config(&configuration)
        defer { duckdb.destroy_config(&configuration) }
        var settings = [
            ("threads", "\(limits.threadCount)"),
            ("memory_limit", "\(limits.memoryByteCountMax - textByteCountMax)B"),
            ("autoinstall_known_extensions", "false"), ("autoload_known_extensions", "false"),
            ("temp_directory", limits.spillDirectory ?? ""),
        ]
        if limits.spillDirectory != nil {
            settings.append(("max_temp_directory_size", "\(limits.spillByteCountMax)B"))
        }
        for (name, value) in settings {
            guard duckdb.set_config(configuration, name, value) == 0 else {
                throw FlightError(
                    .internal, "DuckDB rejected the value \(value) for the setting \(name)")
            }
        }
        var message: UnsafeMutablePointer<CChar>?
        guard duckdb.open_ext(nil, &handle, configuration, &message) == 0 else {
            defer { duckdb.free(message) }
            throw FlightError(
                .internal, "DuckDB failed to start: \(message.map { String(cString: $0) } ?? "")")
        }
        conversions = try connect()
        let connection = try connect()
        try SQLScanFunction.register(on: connection, for: self)
        // DuckDB takes these from the machine's time zone and locale.
        try connection.run("SET GLOBAL TimeZone = \(SQLTimeZone.utc.sqlText)")
        try connection.run("SET GLOBAL Calendar = 'gregorian'")
        SQLCompatibility.enable(on: connection)
        // As Grafana's Flight SQL plugin calls it.
        try connection.run(
            "CREATE MACRO date_bin(width, moment, origin := TIMESTAMP '1970-01-01') AS time_bucket(width, moment, origin)"
        )
        guard !limits.reachesFiles else { return }
        try connection.run("SET GLOBAL errors_as_json = true")
        try SQLFileGuard.install(on: connection)
        try SequenceFunction.register(on: connection, for: self)
        try StateFunctions.register(on: connection)
        try DialectFunctions.register(on: connection)
        try connection.run("SET enable_external_access = false")
        // A library without this setting still runs statements in UTC, and refuses other zones.
        try? connection.run("SET allowed_configs = ['TimeZone', 'streaming_buffer_size']")
        try connection.run("SET lock_configuration = true")
    }

    deinit { if handle != nil { duckdb.close(&handle) } }

    func connect() throws(FlightError) -> SQLConnection {
        var connection: duckdb_connection?
        guard let handle, duckdb.connect(handle, &connection) == 0, let connection else {
            throw FlightError(.resourceExhausted, "DuckDB can't open another connection")
        }
        return SQLConnection(connection)
    }

    /// A connection in a time zone; nil for UTC. Throws `invalidArgument` for a zone that DuckDB doesn't know.
    func connect(timeZone: String?) throws(FlightError) -> SQLConnection {
        let connection: SQLConnection = try connect()
        guard let timeZone else { return connection }
        do throws(FlightError) {
            try connection.run("SET SESSION TimeZone = \(timeZone.sqlText)")
        } catch {
            guard error.code == .unimplemented else { throw error }
            throw FlightError(
                .invalidArgument,
                "unknown time zone \(String(timeZone.prefix(100)).sqlText); use a name from pg_timezone_names(), such as 'Europe/Berlin'",
                cause: error)
        }
        return connection
    }

    /// The result of `json_serialize_sql`. It can use a kept connection, because the text is only a string there.
    func serializedSyntax(of sql: String) throws(FlightError) -> String {
        let connection =
            if let idle = parsers.withLock({ $0.popLast() }) { idle } else { try connect() }
        let rows = try connection.rows("SELECT json_serialize_sql(\(sql.sqlText))")
        guard case .text(let json)? = rows.first?.first else {
            throw FlightError(.internal, "DuckDB returned no syntax tree")
        }
        parsers.withLock { $0.append(connection) }
        return json
    }

    /// How DuckDB takes a column.
    func columnType(_ field: ArrowField) throws(FlightError) -> SQLColumnType {
        let type = ArrowField(
            "", field.type, metadata: field.hasDeclaredTypes ? field.metadata : [:])
        if let known = columnTypes.withLock({ $0[type] }) { return known }
        let made = try SQLColumnType(type, on: connect(), convertingOn: conversions)
        columnTypes.withLock { types in
            if types.count >= Self.columnTypeCountMax { types.removeAll() }
            types[type] = made
        }
        return made
    }

    // MARK: Sources

    enum Source {
        case table(any SQLTableSource)
        case lookup(any SQLTableLookup)
        case sequences(StatementSequences)
    }

    /// Keeps a table for scans until `remove` is called with the number that this returns.
    func add(_ table: any SQLTableSource) -> Int64 { add(source: .table(table)) }

    func add(lookup: any SQLTableLookup) -> Int64 { add(source: .lookup(lookup)) }

    func add(source: Source) -> Int64 {
        sources.withLock { sources in
            // Random, so that no statement can name the source of another.
            var number: Int64
            repeat { number = .random(in: 0 ... .max) } while sources[number] != nil
            sources[number] = source
            return number
        }
    }

    func remove(_ number: Int64) { _ = sources.withLock { $0.removeValue(forKey: number) } }

    func source(_ number: Int64) -> Source? { sources.withLock { $0[number] } }
}

/// A connection to DuckDB; used by one thread at a time, but for `interrupt()`.
final class SQLConnection: @unchecked Sendable {
    // Sendable: see above.

    let handle: duckdb_connection

    init(_ handle: duckdb_connection) { self.handle = handle }

    deinit {
        var handle: duckdb_connection? = handle
        duckdb.disconnect(&handle)
    }

    /// Ends the statement that runs on the connection. From any thread.
    func interrupt() { duckdb.interrupt(handle) }

    func beginReadOnly() throws(FlightError) {
        if !ScanHooks.beginReadOnly(on: self) { try run("BEGIN TRANSACTION READ ONLY") }
    }

    /// Runs a statement of our own whose result doesn't matter.
    func run(_ sql: String) throws(FlightError) {
        try SQLStatement(sql, on: self, isOnlyRun: true).run(with: [])
    }
}
