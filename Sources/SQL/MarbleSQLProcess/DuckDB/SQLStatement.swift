internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

/// A statement, and its result while it runs. Blocking; used by one thread at a time.
final class SQLStatement {
    /// DuckDB's numbers of the kinds of statements that only read: SELECT and EXPLAIN.
    static let readingKinds: Set<Int32> = [1, 4]
    /// Those that fill or make a table: INSERT and CREATE.
    static let fillingKinds: Set<Int32> = [2, 7]
    /// DuckDB's type of what it doesn't know yet.
    private static let unknownType: duckdb_type = 0
    /// The values of `duckdb_error_type` with which DuckDB rejects a parameter's type.
    private static let conversionError: Int32 = 2
    private static let binderError: Int32 = 24

    private let connection: SQLConnection
    /// The text to which the offsets of errors refer.
    private let sql: String
    /// Empty for a statement without a client's parameters.
    private(set) var text: SQLText = SQLText("")
    private(set) lazy var sites: ParameterSites = ParameterSites(
        parameterCount > 0 ? text : SQLText(""))
    private let parsed: ParsedSQL
    /// Nil if the statement runs without being prepared.
    private var handle: duckdb_prepared_statement?
    private var result = duckdb_result()
    private var options: duckdb_arrow_options?
    let form: SQLResultForm
    private var resultColumns: SQLResultColumns?
    private var keepsPlan: Bool = false
    private var boundParameters: [SQLParameter] = []
    /// The latest parameters whose types alone have decided in which form the statement ran, and that form.
    private(set) var acceptedForm: (parameters: [SQLParameter], form: SQLParameterForm)?
    /// Read before the first values are bound, after which DuckDB reports the types of those.
    private lazy var targets: [SQLParameterTarget] = (0..<parameterCount).map { position in
        var type: duckdb_logical_type? = duckdb.param_logical_type(handle, idx_t(position + 1))
        defer { duckdb.destroy_logical_type(&type) }
        return SQLParameterTarget(type) {
            "value".withCString { name -> ArrowType? in
                try? self.columns([type], [name]).schema.fields.first?.type
            }
        }
    }

    /// By position. DuckDB infers no type for these, and would round their nanoseconds, possibly into the next year.
    private lazy var calendarArguments: Set<Int> = {
        let names: Set<String> = sites.calendarArguments
        let fields: [ArrowField] = (try? parameterSchema())?.fields ?? []
        return Set(fields.indices.filter { names.contains(fields[$0].name.lowercased()) })
    }()

    /// The schema of the result, once the statement runs.
    var resultSchema: ArrowSchema? { resultColumns?.schema }

    /// - Parameter isOnlyRun: whether nobody needs `expectedSchema()`. A statement without parameters is then not prepared, which
    ///   would plan it an additional time, and `start` reports the errors in its names and types.
    /// - Throws: `invalidArgument` with DuckDB's message for what isn't one statement that it understands.
    init(
        _ sql: String, on connection: SQLConnection, form: SQLResultForm = SQLResultForm(),
        isOnlyRun: Bool = false
    ) throws(FlightError) {
        self.sql = sql
        self.form = form
        self.connection = connection
        let known = isOnlyRun ? ParsedSQL.recent[sql.exact] : nil
        parsed = if let known { known } else { try ParsedSQL(sql, on: connection) }
        let count = parsed.count
        guard count == 1 else {
            throw FlightError(
                .invalidArgument,
                count == 0
                    ? "the SQL text contains no statement" : "run \(count) statements one by one")
        }
        duckdb.connection_get_arrow_options(connection.handle, &options)
        if isOnlyRun, ScanHooks.executableKind(of: parsed.handle) != nil {
            if known == nil { ParsedSQL.recent.insert(parsed, of: sql) }
            return
        }
        guard duckdb.prepare_extracted_statement(connection.handle, parsed.handle, 0, &handle) == 0
        else {
            throw SQLFailure.error(duckdb.prepare_error(handle), in: sql)
        }
    }

    /// A client's statement, possibly after the words of an `EXPLAIN`.
    convenience init(
        _ text: SQLText, after prefix: String = "", on connection: SQLConnection,
        form: SQLResultForm = SQLResultForm(), isOnlyRun: Bool = false
    ) throws(FlightError) {
        try self.init(prefix + text.description, on: connection, form: form, isOnlyRun: isOnlyRun)
        self.text = text
    }

    /// Throws DuckDB's error for a text that it can't parse. Nothing is bound or run.
    static func checkSyntax(_ sql: String, on connection: SQLConnection) throws(FlightError) {
        _ = try ParsedSQL(sql, on: connection)
    }

    deinit {
        duckdb.destroy_result(&result)
        duckdb.destroy_prepare(&handle)
        duckdb.destroy_arrow_options(&options)
    }

    var kind: Int32 {
        handle == nil
            ? ScanHooks.executableKind(of: parsed.handle) ?? 0
            : duckdb.prepared_statement_type(handle)
    }

    // MARK: Parameters

    var parameterCount: Int { handle == nil ? 0 : Int(duckdb.nparams(handle)) }

    var parameterNames: [String] {
        (0..<parameterCount).map { position in
            let name: UnsafePointer<CChar>? = duckdb.parameter_name(handle, idx_t(position + 1))
            defer { duckdb.free(UnsafeMutableRawPointer(mutating: name)) }
            return name.map { String(cString: $0) } ?? ""
        }
    }

    /// The parameters' names and types; `null` where a value of any type may stand.
    func parameterSchema() throws(FlightError) -> ArrowSchema {
        var fields: [ArrowField] = []
        for number in 1..<idx_t(parameterCount + 1) {
            let name = duckdb.parameter_name(handle, number)
            defer { duckdb.free(UnsafeMutableRawPointer(mutating: name)) }
            var type = duckdb.param_logical_type(handle, number)
            defer { duckdb.destroy_logical_type(&type) }
            let isKnown = type != nil && duckdb.get_type_id(type) != Self.unknownType
            let field = isKnown ? try? columns([type], [name]).schema.fields.first : nil
            fields.append(
                ArrowField(
                    name.map { String(cString: $0) } ?? "", field?.type ?? .null,
                    metadata: field?.metadata ?? [:]))
        }
        return ArrowSchema(fields)
    }

    /// Gives each parameter in the form `(?) AS column` the type of that column: DuckDB infers none in a select list.
    func inferAssignedTypes(from table: String) {
        guard targets.contains(where: { $0.kind == nil }) else { return }
        let assigned = sites.assigned.filter { targets.indices.contains($0.position) }
        inferTypes(of: assigned[...], from: table)
    }

    /// Prepares one insert for all columns. An unknown or repeated column fails it, so they are then bisected.
    private func inferTypes(
        of assigned: ArraySlice<(position: Int, column: String)>, from table: String
    ) {
        guard !assigned.isEmpty else { return }
        let columns: String = assigned.map(\.column).joined(separator: ", ")
        let marks: String = assigned.map { _ in "?" }.joined(separator: ", ")
        if let insert = try? SQLStatement(
            "INSERT INTO \(table) (\(columns)) VALUES (\(marks))", on: connection)
        {
            for (site, target) in zip(assigned, insert.targets) { targets[site.position] = target }
        } else if assigned.count > 1 {
            inferTypes(of: assigned.prefix(assigned.count / 2), from: table)
            inferTypes(of: assigned.dropFirst(assigned.count / 2), from: table)
        }
    }

    static func misfit(_ parameterCount: Int, _ valueCount: Int) -> FlightError {
        FlightError(
            .invalidArgument,
            "the statement has \(parameterCount) parameters, but \(valueCount) values were given")
    }

    /// Gives the parameters the values of a row.
    func bind(_ row: Int, of batch: ArrowRecordBatch) throws(FlightError) {
        guard batch.columns.count == parameterCount else {
            throw Self.misfit(parameterCount, batch.columns.count)
        }
        boundParameters = parameters(row, of: batch)
        try bind(values(of: boundParameters, as: []))
    }

    /// - Parameter batch: has a column for each parameter.
    func parameters(_ row: Int, of batch: ArrowRecordBatch) -> [SQLParameter] {
        batch.columns.indices.map { position in
            let parameter = SQLParameter(position, row: row, of: batch)
            guard let coarse = SQLParameterTarget.inMicroseconds(parameter) else {
                return parameter
            }
            return calendarArguments.contains(position) ? coarse : parameter
        }
    }

    /// The values that the statement binds for a row of parameters.
    func values(of parameters: [SQLParameter], as form: SQLParameterForm) throws(FlightError)
        -> [SQLValue]
    {
        var values: [SQLValue] = []
        for (position, parameter) in parameters.enumerated() {
            do throws(FlightError) {
                values.append(
                    try .make(parameter, form: form, target: targets[position], on: connection))
            } catch {
                throw FlightError(error.code, "parameter \(position + 1) \(error.message)")
            }
        }
        return values
    }

    private func bind(_ values: [SQLValue]) throws(FlightError) {
        defer { withExtendedLifetime(values) {} }
        for (position, value) in values.enumerated() {
            guard duckdb.bind_value(handle, idx_t(position + 1), value.handle) == 0 else {
                throw SQLFailure.error(duckdb.prepare_error(handle), in: sql)
            }
        }
    }

    // MARK: Running

    /// What the result will look like; nil if that depends on the parameters' values.
    func expectedSchema() throws(FlightError) -> ArrowSchema? {
        precondition(handle != nil, "a statement that is only run can't be described")
        let count = duckdb.prepared_statement_column_count(handle)
        var types = (0..<count).map { duckdb.prepared_statement_column_logical_type(handle, $0) }
        defer { for position in types.indices { duckdb.destroy_logical_type(&types[position]) } }
        guard types.allSatisfy({ $0 != nil && duckdb.get_type_id($0) != Self.unknownType }) else {
            return nil
        }
        let names = (0..<count).map { duckdb.prepared_statement_column_name(handle, $0) }
        defer { for name in names { duckdb.free(UnsafeMutableRawPointer(mutating: name)) } }
        return try columns(types, names).schema
    }

    /// Nil on success. A statement that fails has no effect.
    private func execute() -> (error: FlightError, type: Int32)? {
        duckdb.destroy_result(&result)
        let isStarted =
            handle == nil
            ? ScanHooks.execute(parsed.handle, on: connection, into: &result)
            : duckdb.execute_prepared_streaming(handle, &result) == 0
        guard !isStarted else { return nil }
        return (
            SQLFailure.error(duckdb.result_error(&result), in: sql),
            duckdb.result_error_type(&result)
        )
    }

    /// Executes the statement with the first form of its parameters that DuckDB accepts.
    private func executeWithAcceptedForm(isInReadOnlyTransaction: Bool) throws(FlightError) {
        guard var reported = execute() else {
            acceptedForm = (boundParameters, [])
            return
        }
        var isByBinder: Bool = reported.type == Self.binderError
        let rejections: [Int32] = [Self.binderError, Self.conversionError]
        for form in SQLParameterForm.alternatives(for: boundParameters)
        where rejections.contains(reported.type) {
            if isInReadOnlyTransaction {
                // The failure has aborted it.
                try connection.run("ROLLBACK")
                try connection.beginReadOnly()
            }
            try bind(values(of: boundParameters, as: form))
            guard let failure = execute() else {
                if isByBinder { acceptedForm = (boundParameters, form) }
                return
            }
            isByBinder = isByBinder && failure.type == Self.binderError
            // Report what remains wrong once the integers are no obstacle.
            if !rejections.contains(failure.type)
                || form == .narrowIntegers && reported.type == Self.binderError
            {
                reported = failure
            }
        }
        throw reported.error
    }

    func start(isInReadOnlyTransaction: Bool = false) throws(FlightError) {
        try executeWithAcceptedForm(isInReadOnlyTransaction: isInReadOnlyTransaction)
        guard !keepsPlan else { return }
        let count = duckdb.column_count(&result)
        var types = (0..<count).map { duckdb.column_logical_type(&result, $0) }
        defer { for position in types.indices { duckdb.destroy_logical_type(&types[position]) } }
        resultColumns = try columns(types, (0..<count).map { duckdb.column_name(&result, $0) })
    }

    /// Runs a statement whose result doesn't matter, with exactly these values.
    func run(with values: [SQLValue]) throws(FlightError) {
        try bind(values)
        if let failure = execute() { throw failure.error }
        while true {
            var chunk: duckdb_data_chunk? = ScanHooks.fetchChunk(&result)
            guard chunk != nil else { break }
            duckdb.destroy_data_chunk(&chunk)
        }
        if let message = duckdb.result_error(&result) { throw SQLFailure.error(message, in: sql) }
    }

    /// Frees a result that has been read to its end. Returns whether the statement's plan can run again, which gives the same columns.
    func releaseExecution() -> Bool {
        duckdb.destroy_result(&result)
        keepsPlan =
            handle != nil && parameterCount == 0
            && ScanHooks.releaseExecution(of: handle, on: connection)
        return keepsPlan
    }

    /// Discards an unfinished result, and waits for DuckDB's own threads, which may still be computing it.
    ///
    /// Closing the connection would wait too, but on a thread that other calls need.
    func abandon() {
        connection.interrupt()
        duckdb.destroy_result(&result)
        try? connection.run("SELECT 1")
    }

    /// The next rows of the result; nil at its end.
    func next() throws(FlightError) -> ArrowRecordBatch? {
        guard let resultColumns else { return nil }
        var chunk = ScanHooks.fetchChunk(&result)
        defer { duckdb.destroy_data_chunk(&chunk) }
        guard chunk != nil else {
            if let message = duckdb.result_error(&result) {
                throw SQLFailure.error(message, in: sql)
            }
            return nil
        }
        return try resultColumns.batch(of: chunk, options: options)
    }

    /// The schema as clients know it: JDBC's driver takes a decimal's digits from metadata alone.
    private static func adapted(_ schema: ArrowSchema) -> ArrowSchema {
        ArrowSchema(
            schema.fields.map { field in
                var field = field
                switch field.type {
                case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
                    .decimal128(let precision, let scale), .decimal256(let precision, let scale):
                    field.metadata[FlightSQLColumn.precision] = "\(precision)"
                    field.metadata[FlightSQLColumn.scale] = "\(scale)"
                default: break
                }
                return field
            })
    }

    /// All columns may hold nulls: DuckDB says so of each.
    private func columns(
        _ types: [duckdb_logical_type?], _ names: [UnsafePointer<CChar>?]
    ) throws(FlightError) -> SQLResultColumns {
        var (types, names) = (types, names)
        let described = CArrowSchema()
        try SQLFailure.check(
            duckdb.to_arrow_schema(
                options, &types, &names, idx_t(types.count), described.address))
        do throws(ArrowError) {
            let exported = Self.adapted(try ArrowCData.importSchema(from: described.address))
            return SQLResultColumns(types, exported: exported, form: form)
        } catch {
            throw FlightError(
                .invalidArgument,
                "the statement has a type that Arrow can't carry: \(error.message)",
                cause: error)
        }
    }
}
