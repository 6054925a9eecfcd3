internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleStore
internal import Synchronization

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

    static func register(
        on connection: SQLConnection, for database: SQLDatabase
    ) throws(FlightError) {
        let (bigint, varchar): (duckdb_type, duckdb_type) = (5, 17)
        try register(name, parameters: [bigint], on: connection, for: database)
        try register(lookupName, parameters: [bigint, varchar], on: connection, for: database)
    }

    private static func register(
        _ name: String, parameters: [duckdb_type], on connection: SQLConnection,
        for database: SQLDatabase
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
        guard duckdb.register_table_function(connection.handle, function) == 0 else {
            throw FlightError(.internal, "DuckDB failed to register the function \(name)")
        }
    }

    // MARK: Binding

    /// What a scan in a statement's plan reads.
    private final class Binding: Sendable {
        let source: any SQLTableSource
        let database: SQLDatabase

        init(_ source: any SQLTableSource, _ database: SQLDatabase) {
            self.source = source
            self.database = database
        }
    }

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
        case nil:
            return duckdb.bind_set_error(
                info, "\(name) is an internal function and can't be called directly")
        }
        do {
            let connection = try database.connect()
            for (field, name) in zip(source.schema.fields, columnNames(of: source.schema)) {
                let type = try database.columnType(field, on: connection)
                duckdb.bind_add_result_column(info, name, type.logicalType)
            }
        } catch {
            return duckdb.bind_set_error(info, "table \"\(source.name)\": \(error.message)")
        }
        duckdb.bind_set_cardinality(info, idx_t(source.rowCount), !source.isCountedByScan)
        duckdb.bind_set_bind_data(
            info, Unmanaged.passRetained(Binding(source, database)).toOpaque()
        ) { if let data = $0 { Unmanaged<Binding>.fromOpaque(data).release() } }
    }

    private static func lookedUpName(_ info: duckdb_bind_info?) -> String {
        var value = duckdb.bind_get_parameter(info, 1)
        defer { duckdb.destroy_value(&value) }
        guard let text = duckdb.get_varchar(value) else { return "" }
        defer { duckdb.free(text) }
        return String(cString: text)
    }

    /// The names of a table's columns in SQL. To DuckDB, names that differ only in case are the same.
    static func columnNames(of schema: ArrowSchema) -> [String] {
        var keys: Set<[UInt8]> = []
        return schema.fields.map { field in
            var name: String = field.name
            var number: Int = 0
            while !keys.insert(name.sqlKey).inserted {
                number += 1
                name = "\(field.name)_\(number)"
            }
            return name
        }
    }

    // MARK: Reading

    private static func begin(_ info: duckdb_init_info?) {
        guard let data = duckdb.init_get_bind_data(info) else { return }
        let binding = Unmanaged<Binding>.fromOpaque(data).takeUnretainedValue()
        let columns = (0..<duckdb.init_get_column_count(info)).map {
            let column = duckdb.init_get_column_index(info, $0)
            return column < columnCountMax ? Int(column) : nil
        }
        do {
            let scan = try SQLScan(
                binding.source, columns: columns, database: binding.database)
            duckdb.init_set_max_threads(info, idx_t(binding.database.threadCount))
            duckdb.init_set_init_data(info, Unmanaged.passRetained(scan).toOpaque()) {
                if let data = $0 { Unmanaged<SQLScan>.fromOpaque(data).release() }
            }
        } catch {
            duckdb.init_set_error(info, error.message)
        }
    }

    /// Gives a thread that takes part in a scan what it needs for itself.
    private static func join(_ info: duckdb_init_info?) {
        guard let data = duckdb.init_get_bind_data(info) else { return }
        let binding = Unmanaged<Binding>.fromOpaque(data).takeUnretainedValue()
        do throws(FlightError) {
            let reader = SQLScanReader(
                try binding.database.connect(), binding.database.repeatedTexts)
            duckdb.init_set_init_data(info, Unmanaged.passRetained(reader).toOpaque()) {
                if let data = $0 { Unmanaged<SQLScanReader>.fromOpaque(data).release() }
            }
        } catch {
            duckdb.init_set_error(info, error.message)
        }
    }

    private static func fill(_ info: duckdb_function_info?, _ output: duckdb_data_chunk?) {
        guard let scan = duckdb.function_get_init_data(info),
            let reader = duckdb.function_get_local_init_data(info), let output
        else { return }
        let running: SQLScan = Unmanaged<SQLScan>.fromOpaque(scan).takeUnretainedValue()
        do throws(FlightError) {
            try Unmanaged<SQLScanReader>.fromOpaque(reader).takeUnretainedValue().fill(
                output, from: running)
        } catch {
            if error.cause is UnreadableFile { running.batches?.fail(error) }
            duckdb.function_set_error(info, error.message)
        }
    }
}

/// One scan of a running statement, in which several threads may take part.
private final class SQLScan: Sendable {
    /// The wanted columns; nil for those that aren't the table's, whose values nobody looks at.
    let columns: [SQLColumnType?]
    /// Where each wanted column is in the batches.
    let positions: [Int?]
    /// Nil where rows are only counted.
    let batches: (any SQLBatchSource)?
    /// Rows that are yet to be counted.
    private let countedRowCount: Mutex<Int>

    init(
        _ source: any SQLTableSource, columns: [Int?], database: SQLDatabase
    ) throws(FlightError) {
        let connection = try database.connect()
        var read = columns.compactMap(\.self)
        if read.isEmpty, source.isCountedByScan { read = [0] }
        var types: [SQLColumnType?] = []
        for column in columns {
            types.append(
                try column.map { (column) throws(FlightError) in
                    try database.columnType(source.schema.fields[column], on: connection)
                })
        }
        self.columns = types
        positions = columns.map { column in column.flatMap { read.firstIndex(of: $0) } }
        countedRowCount = Mutex(read.isEmpty ? source.rowCount : 0)
        batches = read.isEmpty ? nil : source.read(read)
    }

    deinit { batches?.cancel() }

    /// Takes some of the rows that are only counted.
    func count(atMost rowCountMax: Int) -> Int {
        countedRowCount.withLock { left in
            let rowCount = min(left, rowCountMax)
            left -= rowCount
            return rowCount
        }
    }
}

/// A thread of a scan: hands out record batches in chunks of the size that DuckDB works with.
private final class SQLScanReader {
    private let connection: SQLConnection
    private let repeatedTexts: SQLRepeatedTexts
    /// For each wanted column of the table: its vector, its position in the batches, and its reader.
    private var columns: [(vector: idx_t, position: Int, reader: SQLColumnReader)]?
    /// The rows of the current batch that DuckDB has not received yet.
    private var rows: Range<Int> = 0..<0
    private let chunkRowCountMax = Int(duckdb.vector_size())

    init(_ connection: SQLConnection, _ repeatedTexts: SQLRepeatedTexts) {
        self.connection = connection
        self.repeatedTexts = repeatedTexts
    }

    /// Puts the next rows into a chunk; none at the end.
    func fill(_ output: duckdb_data_chunk, from scan: SQLScan) throws(FlightError) {
        guard let batches = scan.batches else {
            return duckdb.data_chunk_set_size(output, idx_t(scan.count(atMost: chunkRowCountMax)))
        }
        while rows.isEmpty {
            guard let batch = try batches.next() else {
                return duckdb.data_chunk_set_size(output, 0)
            }
            try begin(batch, of: scan)
        }
        let chunk: Range<Int> = rows.prefix(chunkRowCountMax)
        for (vector, _, reader) in columns ?? [] {
            try reader.fill(duckdb.data_chunk_get_vector(output, vector), with: chunk)
        }
        rows = chunk.upperBound..<rows.upperBound
        duckdb.data_chunk_set_size(output, idx_t(chunk.count))
    }

    private func begin(_ batch: SQLBatch, of scan: SQLScan) throws(FlightError) {
        if columns == nil {
            columns = scan.columns.indices.compactMap { number in
                guard let type = scan.columns[number], let position = scan.positions[number] else {
                    return nil
                }
                let reader = SQLColumnReader(type, on: connection, repeatedTexts: repeatedTexts)
                return (idx_t(number), position, reader)
            }
        }
        switch batch {
        case .rows(let batch):
            for (_, position, reader) in columns ?? [] { try reader.begin(batch.columns[position]) }
            rows = 0..<batch.rowCount
        case .stored(let place):
            let stored: [EncodedColumn] = try place.read()
            for (_, position, reader) in columns ?? [] {
                try reader.begin(stored[position], at: place.columns[position], of: place)
            }
            rows = 0..<place.rows.count
        }
    }
}
