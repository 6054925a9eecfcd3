internal import CMarbleDuckDB
internal import MarbleFlight
internal import MarbleViews

/// Defines each `StateFunction` in DuckDB. Clients can call the scalar ones too, with any bytes.
enum StateFunctions {
    private enum Value {
        case double(Double)
        case blob([UInt8])
    }

    static func register(on connection: SQLConnection) throws(FlightError) {
        try registerAggregates(on: connection)
        try register(StateFunction.rounded, [.blob], .double, on: connection) {
            StateFunctions.fill($2, from: $1, count: 1, in: $0) { all, row in
                FloatSum(all[0][row]).map { .double($0.rounded) }
            }
        }
        try register(
            StateFunction.centered, [.blob, .blob, .blob, .int64], .double, on: connection
        ) {
            StateFunctions.fill($2, from: $1, count: 4, in: $0) { all, row in
                guard let products = FloatSum(all[0][row]), let x = FloatSum(all[1][row]),
                    let y = FloatSum(all[2][row])
                else { return nil }
                return .double(products.centered(by: x, y, count: all[3].int64(at: row)))
            }
        }
        try register(StateFunction.mergeSums, [.blob, .blob, .blob], .blob, on: connection) {
            StateFunctions.fill($2, from: $1, count: 3, in: $0) { all, row in
                FloatSum(old: all[0][row], new: all[1][row], removed: all[2][row]).map {
                    .blob($0.bytes)
                }
            }
        }
        try register(
            StateFunction.mergeReserves, [.blob, .blob, .blob, .int64], .blob, on: connection
        ) {
            StateFunctions.fill($2, from: $1, count: 4, in: $0) { all, row in
                .blob(
                    Reserve(all[0][row]).merging(
                        new: Reserve(all[1][row]), removed: Reserve(all[2][row]),
                        rowCount: Int(all[3].int64(at: row))))
            }
        }
        try register(StateFunction.mergeQuantiles, [.blob, .blob, .blob], .blob, on: connection) {
            StateFunctions.fill($2, from: $1, count: 3, in: $0) { all, row in
                QuantileSketch(old: all[0][row], new: all[1][row], removed: all[2][row]).map {
                    .blob($0.bytes)
                }
            }
        }
        try register(StateFunction.quantile, [.blob, .double], .double, on: connection) {
            StateFunctions.fill($2, from: $1, count: 2, in: $0) { all, row in
                QuantileSketch(all[0][row]).map {
                    .double($0.quantile(all[1].double(at: row)) ?? .nan)
                }
            }
        }
        // A view is rebuilt when DuckDB's version changes.
        let isVersion1 = duckdb.library_version().map { String(cString: $0).hasPrefix("v1.") }
        try connection.run(
            "CREATE MACRO \(StateFunction.registerBits)() AS \(isVersion1 == true ? 6 : 10)")
    }

    private static func registerAggregates(on connection: SQLConnection) throws(FlightError) {
        try StateAggregate(.sum, [.double]).register(as: StateFunction.sum, on: connection)
        try StateAggregate(.sum, [.double, .double]).register(
            as: StateFunction.products, on: connection)
        try StateAggregate(.quantiles, [.double]).register(
            as: StateFunction.quantiles, on: connection)
        let sizes = [
            ("", Reserve.byteCountMax),
            (StateFunction.refilledSuffix, Reserve.refilledByteCountMax),
        ]
        for isDescending in [false, true] {
            for hasResult in [false, true] {
                let name = StateFunction.reserve(isDescending: isDescending, hasResult: hasResult)
                for (suffix, size) in sizes {
                    try StateAggregate(
                        .reserve(isDescending: isDescending, byteCountMax: size),
                        hasResult ? [.any, .uint64, .any] : [.any]
                    ).register(as: name + suffix, on: connection)
                }
            }
        }
    }

    private static func register(
        _ name: String, _ parameters: [FunctionArgument.Kind], _ result: FunctionArgument.Kind,
        on connection: SQLConnection, _ body: duckdb_scalar_function_t
    ) throws(FlightError) {
        var function = duckdb.create_scalar_function()
        defer { duckdb.destroy_scalar_function(&function) }
        duckdb.scalar_function_set_name(function, name)
        for parameter in parameters {
            parameter.withLogicalType { duckdb.scalar_function_add_parameter(function, $0) }
        }
        result.withLogicalType { duckdb.scalar_function_set_return_type(function, $0) }
        duckdb.scalar_function_set_special_handling(function)
        duckdb.scalar_function_set_function(function, body)
        guard duckdb.register_scalar_function(connection.handle, function) == 0 else {
            throw FlightError(.internal, "DuckDB failed to register the function \(name)")
        }
    }

    /// - Parameter value: returns nil if an argument is malformed.
    private static func fill(
        _ output: duckdb_vector?, from input: duckdb_data_chunk?, count: Int,
        in info: duckdb_function_info?, _ value: ([FunctionArgument], _ row: Int) -> Value?
    ) {
        let arguments = FunctionArgument.all(count, of: input)
        let data = duckdb.vector_get_data(output)
        for row in 0..<Int(duckdb.data_chunk_get_size(input)) {
            switch arguments.flatMap({ value($0, row) }) {
            case .double(let number):
                data?.storeBytes(of: number, toByteOffset: 8 * row, as: Double.self)
            case .blob(let bytes):
                duckdb.vector_assign_string_element_len(
                    output, idx_t(row), bytes, idx_t(bytes.count))
            case nil:
                return duckdb.scalar_function_set_error(
                    info, "the argument is not the state of an aggregate in a materialized view")
            }
        }
    }
}
