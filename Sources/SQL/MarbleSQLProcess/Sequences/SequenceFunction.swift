internal import CMarbleDuckDB
internal import MarbleFlight

/// DuckDB's scalar function `marble_nextval(source, number)`: the next value of one of a statement's `StatementSequences`.
enum SequenceFunction {
    static let name: String = "marble_nextval"

    static func register(on connection: SQLConnection, for database: SQLDatabase)
        throws(FlightError)
    {
        var function: duckdb_scalar_function? = duckdb.create_scalar_function()
        defer { duckdb.destroy_scalar_function(&function) }
        var bigint: duckdb_logical_type? = duckdb.create_logical_type(5)
        defer { duckdb.destroy_logical_type(&bigint) }
        duckdb.scalar_function_set_name(function, name)
        for _ in 0..<2 { duckdb.scalar_function_add_parameter(function, bigint) }
        duckdb.scalar_function_set_return_type(function, bigint)
        duckdb.scalar_function_set_volatile(function)
        // The database outlives its functions.
        duckdb.scalar_function_set_extra_info(
            function, Unmanaged.passUnretained(database).toOpaque(), nil)
        duckdb.scalar_function_set_function(function) { SequenceFunction.fill($0, $1, $2) }
        guard duckdb.register_scalar_function(connection.handle, function) == 0 else {
            throw FlightError(.internal, "DuckDB failed to register the function \(name)")
        }
    }

    private static func fill(
        _ info: duckdb_function_info?, _ input: duckdb_data_chunk?, _ output: duckdb_vector?
    ) {
        let count: Int = Int(duckdb.data_chunk_get_size(input))
        guard count > 0, let context = duckdb.scalar_function_get_extra_info(info) else { return }
        // Only a constant is valid.
        func argument(_ position: idx_t) -> Int64 {
            guard let data = duckdb.vector_get_data(duckdb.data_chunk_get_vector(input, position))
            else { return -1 }
            let values: UnsafeBufferPointer<Int64> = UnsafeBufferPointer(
                start: data.assumingMemoryBound(to: Int64.self), count: count)
            return values.allSatisfy { $0 == values[0] } ? values[0] : -1
        }
        guard
            case .sequences(let sequences) = Unmanaged<SQLDatabase>.fromOpaque(context)
                .takeUnretainedValue().source(argument(0))
        else {
            return duckdb.scalar_function_set_error(
                info, "\(name) is an internal function and can't be called directly")
        }
        do throws(FlightError) {
            duckdb.vector_get_data(output)?.copyMemory(
                from: try sequences.next(count, of: Int(argument(1))), byteCount: 8 * count)
        } catch {
            duckdb.scalar_function_set_error(info, error.message)
        }
    }
}
