internal import CMarbleDuckDB
internal import MarbleFlight
internal import MarbleViews

/// An aggregate function of DuckDB that returns the bytes of a `FloatSum`, a `QuantileSketch` or a `Reserve`.
///
/// In a window or with `ORDER BY`, DuckDB's C API passes fewer states than rows, and many large states overflow a block.
/// `SQLAllowList` therefore refuses clients' calls.
final class StateAggregate {
    enum Kind {
        case sum
        case quantiles
        case reserve(isDescending: Bool, byteCountMax: Int)
    }

    private typealias State = UnsafeMutableRawPointer

    private let kind: Kind
    private let parameters: [FunctionArgument.Kind]

    init(_ kind: Kind, _ parameters: [FunctionArgument.Kind]) {
        (self.kind, self.parameters) = (kind, parameters)
    }

    func register(as name: String, on connection: SQLConnection) throws(FlightError) {
        var function = duckdb.create_aggregate_function()
        defer { duckdb.destroy_aggregate_function(&function) }
        duckdb.aggregate_function_set_name(function, name)
        for parameter in parameters {
            parameter.withLogicalType { duckdb.aggregate_function_add_parameter(function, $0) }
        }
        FunctionArgument.Kind.blob.withLogicalType {
            duckdb.aggregate_function_set_return_type(function, $0)
        }
        duckdb.aggregate_function_set_special_handling(function)
        duckdb.aggregate_function_set_extra_info(function, Unmanaged.passRetained(self).toOpaque())
        {
            if let own = $0 { Unmanaged<StateAggregate>.fromOpaque(own).release() }
        }
        duckdb.aggregate_function_set_functions(
            function, { idx_t(StateAggregate.of($0).stateByteCount) },
            { if let state = $1 { StateAggregate.of($0).initialize(state) } },
            { StateAggregate.of($0).update($2, with: $1, in: $0) },
            { StateAggregate.of($0).combine($1, into: $2, count: Int($3)) },
            { StateAggregate.of($0).finalize($1, into: $2, rows: $4..<$4 + $3) })
        if case .sum = kind {
            duckdb.aggregate_function_set_destructor(function) { states, count in
                for case let state? in UnsafeBufferPointer(start: states, count: Int(count)) {
                    StateAggregate.sum(state).deinitialize(count: 1)
                }
            }
        }
        if case .quantiles = kind {
            duckdb.aggregate_function_set_destructor(function) { states, count in
                for case let state? in UnsafeBufferPointer(start: states, count: Int(count)) {
                    StateAggregate.sketch(state).deinitialize(count: 1)
                }
            }
        }
        guard duckdb.register_aggregate_function(connection.handle, function) == 0 else {
            throw FlightError(.internal, "DuckDB failed to register the function \(name)")
        }
    }

    private static func of(_ info: duckdb_function_info?) -> StateAggregate {
        guard let own = duckdb.aggregate_function_get_extra_info(info) else {
            preconditionFailure("a function is registered with its definition")
        }
        return Unmanaged<StateAggregate>.fromOpaque(own).takeUnretainedValue()
    }

    private static func sum(_ state: State) -> UnsafeMutablePointer<FloatAccumulator> {
        state.assumingMemoryBound(to: FloatAccumulator.self)
    }

    private static func sketch(_ state: State) -> UnsafeMutablePointer<QuantileSketch> {
        state.assumingMemoryBound(to: QuantileSketch.self)
    }

    private var stateByteCount: Int {
        switch kind {
        case .quantiles: MemoryLayout<QuantileSketch>.stride
        case .sum: MemoryLayout<FloatAccumulator>.stride
        case .reserve(_, let size): ReserveAccumulator.headerByteCount + size
        }
    }

    private func initialize(_ state: State) {
        switch kind {
        case .quantiles: state.initializeMemory(as: QuantileSketch.self, to: QuantileSketch())
        case .sum: state.initializeMemory(as: FloatAccumulator.self, to: FloatAccumulator())
        case .reserve(let isDescending, let size):
            ReserveAccumulator(state, byteCountMax: size).initialize(isDescending: isDescending)
        }
    }

    private func update(
        _ states: UnsafeMutablePointer<State?>?, with chunk: duckdb_data_chunk?,
        in info: duckdb_function_info?
    ) {
        let count = Int(duckdb.data_chunk_get_size(chunk))
        guard count > 0, let states else { return }
        guard let arguments = FunctionArgument.all(parameters.count, of: chunk) else {
            return duckdb.aggregate_function_set_error(
                info, "the state of a materialized view can't hold values of this type")
        }
        let (first, last, isUnary) = (
            arguments[0], arguments[arguments.count - 1], arguments.count == 1
        )
        guard case .reserve(let isDescending, let size) = kind else {
            for row in 0..<count where first.has(row) && last.has(row) {
                guard let state = states[row] else { continue }
                if case .quantiles = kind {
                    Self.sketch(state).pointee.add(first.double(at: row))
                } else if isUnary {
                    Self.sum(state).pointee.add(first.double(at: row))
                } else {
                    Self.sum(state).pointee.add(first.double(at: row), times: last.double(at: row))
                }
            }
            return
        }
        let key = UnsafeMutablePointer<UInt8>.allocate(capacity: 3 * ReserveValue.byteCountMax)
        defer { key.deallocate() }
        let (payload, hashSize) = (key + ReserveValue.byteCountMax, Reserve.Entry.hashByteCount)
        payload[hashSize] = 1
        for step in 0..<count {
            // Times tend to ascend, and a row costs least if better ones precede it.
            let row = isDescending ? count - 1 - step : step
            guard first.has(row), let state = states[row] else { continue }
            var payloadSize = 0
            if !isUnary {
                State(payload).storeBytes(
                    of: UInt32(truncatingIfNeeded: arguments[1].int64(at: row)), as: UInt32.self)
                payloadSize = hashSize
                if last.has(row) {
                    payloadSize += 1 + last.encoding.encode(last[row], to: payload + hashSize + 1)
                }
            }
            ReserveAccumulator(state, byteCountMax: size).add(
                Reserve.Entry(
                    key: .init(start: key, count: first.encoding.encode(first[row], to: key)),
                    payload: .init(start: payload, count: payloadSize)))
        }
    }

    private func combine(
        _ sources: UnsafeMutablePointer<State?>?, into targets: UnsafeMutablePointer<State?>?,
        count: Int
    ) {
        for row in 0..<count {
            guard let source = sources?[row], let target = targets?[row] else { continue }
            switch kind {
            case .quantiles: Self.sketch(target).pointee.add(Self.sketch(source).pointee)
            case .sum: Self.sum(target).pointee.add(Self.sum(source).pointee)
            case .reserve(_, let size):
                ReserveAccumulator(target, byteCountMax: size).add(
                    ReserveAccumulator(source, byteCountMax: size))
            }
        }
    }

    private func finalize(
        _ states: UnsafeMutablePointer<State?>?, into result: duckdb_vector?, rows: Range<idx_t>
    ) {
        for (position, row) in rows.enumerated() {
            guard let state = states?[position] else { continue }
            func assign(_ bytes: UnsafeRawBufferPointer) {
                duckdb.vector_assign_string_element_len(
                    result, row, bytes.baseAddress, idx_t(bytes.count))
            }
            switch kind {
            case .quantiles: Self.sketch(state).pointee.bytes.withUnsafeBytes(assign)
            case .sum: Self.sum(state).pointee.sum.bytes.withUnsafeBytes(assign)
            case .reserve(_, let size): assign(ReserveAccumulator(state, byteCountMax: size).bytes)
            }
        }
    }
}
