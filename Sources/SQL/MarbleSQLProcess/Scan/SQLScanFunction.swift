internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

/// DuckDB's table function `marble_scan(number)`: reads a source of the database. `marble_lookup(number, name)` reads the table
/// that a lookup finds for a name.
enum SQLScanFunction {
    static let name = "marble_scan"
    static let lookupName: String = "marble_lookup"
    /// DuckDB's columns that aren't the table's, such as the row's number, have higher numbers.
    private static let columnCountMax = 1 << 20

    /// The query that reads a source, with the types that its columns declare.
    static func query(_ source: Int64, _ schema: ArrowSchema) -> String {
        "SELECT \(SQLScanType.selectList(of: schema)) FROM \(name)(\(source))"
    }

    /// Creates a temporary view with that query.
    static func createView(
        _ name: String, of source: Int64, _ schema: ArrowSchema, on connection: SQLConnection
    ) throws(FlightError) {
        if !SQLScanType.needsCasts(schema),
            try ScanHooks.createView(name, of: source, on: connection)
        {
            return
        }
        try connection.run("CREATE TEMP VIEW \(name.sqlName) AS \(query(source, schema))")
    }

    static func register(
        on connection: SQLConnection, for database: SQLDatabase
    ) throws(FlightError) {
        let (bigint, varchar): (duckdb_type, duckdb_type) = (5, 17)
        try register(
            name, parameters: [bigint], on: connection, for: database, isHooked: database.hasHooks)
        try register(lookupName, parameters: [bigint, varchar], on: connection, for: database)
    }

    private static func register(
        _ name: String, parameters: [duckdb_type], on connection: SQLConnection,
        for database: SQLDatabase, isHooked: Bool = false
    ) throws(FlightError) {
        var function = duckdb.create_table_function()
        defer { duckdb.destroy_table_function(&function) }
        duckdb.table_function_set_name(function, name)
        for parameter in parameters {
            var type = duckdb.create_logical_type(parameter)
            defer { duckdb.destroy_logical_type(&type) }
            duckdb.table_function_add_parameter(function, type)
        }
        // The database ends behind its functions.
        duckdb.table_function_set_extra_info(
            function, Unmanaged.passUnretained(database).toOpaque(), nil)
        duckdb.table_function_set_bind(function) { SQLScanFunction.bind($0) }
        duckdb.table_function_set_init(function) { SQLScanFunction.begin($0) }
        duckdb.table_function_set_local_init(function) { SQLScanFunction.join($0) }
        duckdb.table_function_set_function(function) { SQLScanFunction.fill($0, $1) }
        duckdb.table_function_supports_projection_pushdown(function, true)
        guard !isHooked || ScanHooks.install(function, on: connection),
            duckdb.register_table_function(connection.handle, function) == 0
        else {
            throw FlightError(.internal, "DuckDB failed to register the function \(name)")
        }
    }

    // MARK: Binding

    private static func bind(_ info: duckdb_bind_info?) {
        var value = duckdb.bind_get_parameter(info, 0)
        let number = duckdb.get_int64(value)
        duckdb.destroy_value(&value)
        guard let context = duckdb.bind_get_extra_info(info) else { return }
        let database = Unmanaged<SQLDatabase>.fromOpaque(context).takeUnretainedValue()
        let source: any SQLTableSource
        switch database.source(number) {
        case .table(let table): source = table
        case .lookup(let lookup):
            do throws(FlightError) { source = try lookup.source(for: lookedUpName(info)) } catch {
                return duckdb.bind_set_error(info, error.message)
            }
        case .sequences, nil:
            return duckdb.bind_set_error(
                info, "\(name) is an internal function and can't be called directly")
        }
        do {
            for (field, name) in zip(
                source.schema.fields, HiddenNames.columnNames(of: source.schema))
            {
                let type = try database.columnType(field)
                duckdb.bind_add_result_column(info, name, type.logicalType)
            }
        } catch {
            return duckdb.bind_set_error(info, "table \"\(source.name)\": \(error.message)")
        }
        duckdb.bind_set_cardinality(info, idx_t(source.rowCount), !source.isCountedByScan)
        duckdb.bind_set_bind_data(
            info, Unmanaged.passRetained(SQLScanBinding(source, database)).toOpaque()
        ) { if let data = $0 { Unmanaged<SQLScanBinding>.fromOpaque(data).release() } }
    }

    private static func lookedUpName(_ info: duckdb_bind_info?) -> String {
        var value = duckdb.bind_get_parameter(info, 1)
        defer { duckdb.destroy_value(&value) }
        guard let text = duckdb.get_varchar(value) else { return "" }
        defer { duckdb.free(text) }
        return String(cString: text)
    }

    // MARK: Reading

    private static func begin(_ info: duckdb_init_info?) {
        guard let data = duckdb.init_get_bind_data(info) else { return }
        let binding = Unmanaged<SQLScanBinding>.fromOpaque(data).takeUnretainedValue()
        let columns = (0..<duckdb.init_get_column_count(info)).map {
            let column = duckdb.init_get_column_index(info, $0)
            return column < columnCountMax ? Int(column) : nil
        }
        do {
            let scan = try SQLScan(binding, plan: ScanPlan(columns: columns))
            duckdb.init_set_max_threads(info, idx_t(binding.database.threadCount))
            duckdb.init_set_init_data(info, Unmanaged.passRetained(scan).toOpaque()) {
                if let data = $0 { Unmanaged<SQLScan>.fromOpaque(data).release() }
            }
        } catch {
            duckdb.init_set_error(info, error.message)
        }
    }

    /// Gives a thread that takes part in a scan a place for its reader.
    private static func join(_ info: duckdb_init_info?) {
        duckdb.init_set_init_data(info, Unmanaged.passRetained(ReaderSlot()).toOpaque()) {
            if let data = $0 { Unmanaged<ReaderSlot>.fromOpaque(data).release() }
        }
    }

    private final class ReaderSlot { var reader: SQLScanReader? }

    private static func fill(_ info: duckdb_function_info?, _ output: duckdb_data_chunk?) {
        guard let scan = duckdb.function_get_init_data(info),
            let local = duckdb.function_get_local_init_data(info), let output
        else { return }
        let running: SQLScan = Unmanaged<SQLScan>.fromOpaque(scan).takeUnretainedValue()
        let slot: ReaderSlot = Unmanaged<ReaderSlot>.fromOpaque(local).takeUnretainedValue()
        do throws(FlightError) {
            if slot.reader == nil { slot.reader = SQLScanReader(running) }
            guard let reader = slot.reader else { return }
            let rowCount: Int = try reader.advance()
            for column in running.columns.indices where rowCount > 0 {
                try reader.fill(duckdb.data_chunk_get_vector(output, idx_t(column)), with: column)
            }
            duckdb.data_chunk_set_size(output, idx_t(rowCount))
        } catch {
            duckdb.function_set_error(info, error.message)
        }
    }
}
