internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Runs a query with `BackendCalls`: collects its result, sends the signals, and returns their outcomes in place of the arguments.
struct SignalRun {
    typealias Sink = (FlightData) async throws -> Void
    private typealias Part = (rows: ArrowRecordBatch, summary: ByteBuffer)

    private static let requestCountMax: Int = 100_000
    /// The memory for one request on its way, including a warning.
    private static let requestByteCount: Int = 256
    private static let warningCountMax: Int = 20

    let calls: BackendCalls
    let host: any SQLHost
    /// Runs a text in the SQL process.
    let query: (String, Sink) async throws -> Void

    /// - Parameter take: receives the messages of the result, with the warnings about it.
    func read(
        take: (FlightData, [String]) async throws -> Void
    ) async throws {
        let source = host.systemTables.activity
        // No column that `*` stands for can have one of these names.
        let labels = calls.columns.map { _ in RandomID.make() }
        let ownPID = calls.usesOwnPID ? RunningStatements.own.map(source.pid) : nil
        let text = calls.text(ownPID: ownPID ?? 0, labels: labels)
        guard !labels.isEmpty else { return try await query(text) { try await take($0, []) } }

        let memory = host.memory.reservation(for: .result)
        defer { memory.release() }
        var decoder = FlightBatchDecoder(validation: .structure)
        var parts: [Part] = []
        try await query(text) { data in
            try memory.grow(by: data.byteCount)
            if let rows = try decoder.decode(data) { parts.append((rows, data.appMetadata)) }
        }
        // Without rows of parameters, the query has no result.
        guard let schema = decoder.schema else { return }
        let columns = try zip(labels, calls.columns).map { label, call in
            let positions = schema.fields.indices.filter { schema.fields[$0].name == label }
            guard positions.count == 1 else { throw Self.invalid(call, "requires a single pid") }
            return (position: positions[0], call: call)
        }
        var requests: [SignalRequest] = []
        // For each part, column and row: the positions of its requests.
        let cells = try parts.map { rows, _ in
            try memory.grow(by: rows.rowCount * columns.count * MemoryLayout<Range<Int>>.size)
            return try columns.map { position, call in
                try (0..<rows.rowCount).map {
                    try Self.read(rows.columns[position].value(at: $0), of: call, into: &requests)
                }
            }
        }
        try memory.grow(by: requests.count * Self.requestByteCount)
        let failures = try await source.send(requests, by: host)
        assert(failures.count == requests.count, "Each request has an outcome.")
        // The statement may have stopped itself.
        try Task.checkCancellation()

        var fields = schema.fields
        for (position, call) in columns { fields[position] = Self.field(of: call) }
        let result = ArrowSchema(fields, metadata: schema.metadata)
        var encoder = FlightBatchEncoder(schema: result)
        try await take(encoder.begin(), Self.warnings(failures.compactMap { $0 }))
        for (part, cells) in zip(parts, cells) {
            var arrays = part.rows.columns
            for ((position, call), ranges) in zip(columns, cells) {
                arrays[position] = try Self.outcomes(of: call, ranges.map { failures[$0] })
            }
            let rows = try ArrowRecordBatch(schema: result, columns: arrays)
            for data in try encoder.encode(rows, appMetadata: part.summary) {
                try await take(data, [])
            }
        }
    }

    /// Appends the requests in one value, and returns their positions. A null argument makes none.
    private static func read(
        _ value: ArrowValue, of call: BackendCalls.Column, into requests: inout [SignalRequest]
    ) throws -> Range<Int> {
        let start = requests.count
        guard case .text(let text) = value else { return start..<start }
        for arguments in text.split(separator: ",", maxSplits: requestCountMax) {
            guard requests.count < requestCountMax else {
                throw invalid(call, "is limited to \(requestCountMax) calls in a statement")
            }
            let numbers = arguments.split(separator: " ").compactMap { Int64($0) }
            guard numbers.count == 2, let pid = Int32(exactly: numbers[0]), numbers[1] >= 0 else {
                throw invalid(call, "requires a timeout that is not negative")
            }
            requests.append(SignalRequest(signal: call.signal, pid: pid, milliseconds: numbers[1]))
        }
        return start..<requests.count
    }

    private static func field(of call: BackendCalls.Column) -> ArrowField {
        ArrowField(call.name, call.aggregate == .count ? .int64 : .bool)
    }

    private static func outcomes(of call: BackendCalls.Column, _ rows: [ArraySlice<String?>]) throws
        -> ArrowArray
    {
        var builder = ArrowRecordBatchBuilder(schema: ArrowSchema([field(of: call)]))
        for failures in rows {
            let value: ArrowValue =
                switch call.aggregate {
                case .count: .int(Int64(failures.count))
                case _ where failures.isEmpty: .null
                case .any: .bool(failures.contains(nil))
                case .all, nil: .bool(failures.allSatisfy { $0 == nil })
                }
            builder.columns[0].append(value)
        }
        return try builder.makeBatch().columns[0]
    }

    private static func warnings(_ failures: [String]) -> [String] {
        guard failures.count > warningCountMax else { return failures }
        return failures.prefix(warningCountMax)
            + ["the number of further failed signals is \(failures.count - warningCountMax)"]
    }

    private static func invalid(_ call: BackendCalls.Column, _ rule: String) -> FlightError {
        FlightError(.invalidArgument, "\(call.signal.function)() \(rule); no signal was sent")
    }
}
