internal import CMarbleDuckDB
internal import MarbleFlight
internal import MarblePostgresFunctions
internal import MarblePostgresValues

/// Defines each `DialectFunction` in DuckDB. Clients can call them with any values.
enum DialectFunctions {
    static func register(on connection: SQLConnection) throws(FlightError) {
        for (index, own) in DialectFunction.all.enumerated() {
            var function = duckdb.create_scalar_function()
            defer { duckdb.destroy_scalar_function(&function) }
            duckdb.scalar_function_set_name(function, DialectFunction.prefix + own.name)
            for parameter in own.parameters {
                kind(parameter).withLogicalType {
                    duckdb.scalar_function_add_parameter(function, $0)
                }
            }
            kind(own.result).withLogicalType {
                duckdb.scalar_function_set_return_type(function, $0)
            }
            // The pointer is only a number, which must not be zero.
            duckdb.scalar_function_set_extra_info(
                function, UnsafeMutableRawPointer(bitPattern: index + 1), nil)
            duckdb.scalar_function_set_special_handling(function)
            duckdb.scalar_function_set_function(function) { info, input, output in
                let index = Int(bitPattern: duckdb.scalar_function_get_extra_info(info)) - 1
                do {
                    try DialectFunctions.run(DialectFunction.all[index], on: input, into: output)
                } catch {
                    duckdb.scalar_function_set_error(
                        info,
                        (error as? FunctionError)?.message ?? "the argument has an invalid value")
                }
            }
            guard duckdb.register_scalar_function(connection.handle, function) == 0 else {
                throw FlightError(.internal, "DuckDB failed to register the function \(own.name)")
            }
        }
    }

    private static func kind(_ kind: DialectFunction.Kind) -> FunctionArgument.Kind {
        switch kind {
        case .text: .text
        case .integer: .int64
        case .float: .double
        case .boolean: .boolean
        }
    }

    private static func run(
        _ function: DialectFunction, on input: duckdb_data_chunk?, into output: duckdb_vector?
    ) throws {
        guard let columns = FunctionArgument.all(function.parameters.count, of: input) else {
            throw FlightError(.internal, "DuckDB passed an argument of another type")
        }
        duckdb.vector_ensure_validity_writable(output)
        let (data, validity) = (duckdb.vector_get_data(output), duckdb.vector_get_validity(output))
        let body: DialectFunction.Body = function.makeBody()
        let values = UnsafeMutableBufferPointer<UnsafeRawBufferPointer>.allocate(
            capacity: columns.count)
        defer { values.deallocate() }
        let arguments = DialectFunction.Arguments(values: values)
        var text = ValueWriter()
        for row in 0..<Int(duckdb.data_chunk_get_size(input)) {
            var hasNull: Bool = false
            for index in columns.indices {
                hasNull = hasNull || !columns[index].has(row)
                values[index] = columns[index][row]
            }
            text.removeAll()
            switch hasNull ? .null : try body(arguments, &text) {
            case .null: validity?[row >> 6] &= ~(1 &<< UInt64(row & 63))
            case .integer(let value):
                data?.storeBytes(of: value, toByteOffset: 8 * row, as: Int64.self)
            case .float(let value):
                data?.storeBytes(of: value, toByteOffset: 8 * row, as: Double.self)
            case .boolean(let value): data?.storeBytes(of: value, toByteOffset: row, as: Bool.self)
            case .text:
                let bytes: UnsafeRawBufferPointer = text.bytes()
                duckdb.vector_assign_string_element_len(
                    output, idx_t(row), bytes.baseAddress?.assumingMemoryBound(to: CChar.self),
                    idx_t(bytes.count))
            }
        }
    }
}
