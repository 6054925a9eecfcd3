package import MarbleArrow
internal import MarbleClient
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleProtobuf
internal import NIOCore

/// Rows and positions that take effect together. A small commit is one call. A larger one is a transaction, whose calls run in order in the background.
///
/// It can be used again after `finish`. After an error, the source must read its positions again.
package final class SourceCommit {
    package enum Operation: String, Sendable {
        case upsert, delete
        /// Deletes one identical row for each given row, from a table without a primary key.
        case deleteIdentical = "delete_identical"
    }

    private struct Message: Sendable {
        var truncated: [String] = []
        var writes: [(table: String, operation: Operation, rows: ArrowRecordBatch)] = []
        var positions: [MarblePositionChange] = []
        var byteCount: Int = 0

        var isEmpty: Bool { truncated.isEmpty && writes.isEmpty && positions.isEmpty }

        func body(transaction: String?) throws -> ByteBuffer {
            WriteTablesMessage.body(
                try writes.map { try EncodedWrite($0.rows, $0.operation.rawValue, to: $0.table) },
                truncated: truncated, positions: positions, transaction: transaction)
        }
    }

    /// The rows of one call.
    package static let byteCountMax: Int = 4 << 20
    /// Lets a copy continue while the node spills the transaction to its disk.
    private static let queuedByteCountMax: Int = 32 << 20

    package let target: ConnectorClient
    /// The tables that have got writes since the last `finish`.
    package private(set) var writtenTables: Set<String> = []
    /// Those of them that have got rows, and not only a truncation.
    package private(set) var filledTables: Set<String> = []
    private let isSerializable: Bool
    private var message: Message = Message()
    /// Each waits for the one before it, and fails with it.
    private var calls: [(task: Task<Void, any Error>, byteCount: Int)] = []

    package init(_ target: ConnectorClient, isSerializable: Bool = false) {
        (self.target, self.isSerializable) = (target, isSerializable)
    }

    deinit { for call in calls { call.task.cancel() } }

    /// Also removes the rows of the commit's earlier writes.
    package func truncate(_ table: String) {
        message.writes.removeAll { $0.table.utf8.elementsEqual(table.utf8) }
        message.truncated.append(table)
        writtenTables.insert(table)
    }

    /// Writes take effect in order. A delete has only the key's columns.
    package func write(_ rows: ArrowRecordBatch, _ operation: Operation = .upsert, to table: String)
        async throws
    {
        guard rows.rowCount > 0 else { return }
        writtenTables.insert(table)
        filledTables.insert(table)
        if operation == .deleteIdentical { try await target.begin(isSerializable: isSerializable) }
        for part in rows.parts(byteCountMax: Self.byteCountMax) {
            if message.byteCount > 0, message.byteCount + part.byteCount > Self.byteCountMax {
                try await target.begin(isSerializable: isSerializable)
                try await send()
            }
            message.writes.append((table, operation, part))
            message.byteCount += part.byteCount
        }
    }

    /// Upserts a part of a bulk load. Unlike `write`, it queues several calls, and sends the rows without base64.
    package func load(_ rows: ArrowRecordBatch, into table: String) async throws {
        guard let transaction = target.transaction, rows.byteCount >= Self.byteCountMax / 16 else {
            return try await write(rows, to: table)
        }
        try await send()
        writtenTables.insert(table)
        filledTables.insert(table)
        let descriptor: FlightDescriptor = Self.ingestion(into: table, in: transaction)
        for part in rows.parts(byteCountMax: Self.byteCountMax) {
            try await wait(leaving: Self.queuedByteCountMax - part.byteCount)
            enqueue(byteCount: part.byteCount) { client in
                do throws(FlightError) { try await client.put(part, to: descriptor) } catch {
                    guard error.reason == .tableNotFound else { throw error }
                    throw ConnectorError(
                        "table \"\(table)\" was dropped during its copy", isTransient: true)
                }
            }
        }
    }

    /// Runs a statement that changes a table, after the earlier writes.
    package func run(_ statement: String, on table: String) async throws {
        try await target.begin(isSerializable: isSerializable)
        try await flush()
        writtenTables.insert(table)
        try await target.run(statement)
    }

    /// Nil removes the position. The commit fails unless the position still has its earlier value.
    package func set(_ position: inout StoredPosition, to value: String?) {
        message.positions.append(
            MarblePositionChange(position.name, from: position.value, to: value))
        position.value = value
    }

    /// Lets the target's statements see the changes so far.
    package func flush() async throws {
        if !message.isEmpty { try await target.begin(isSerializable: isSerializable) }
        try await send()
        try await wait()
    }

    package func finish() async throws {
        try await send()
        try await wait()
        try await target.commit()
        writtenTables = []
        filledTables = []
    }

    /// Finishes a commit that has needed no transaction, and returns its log index. It conflicts if a change other than an
    /// expiry violates the condition.
    package func finish(if condition: UnchangedTables) async throws -> UInt64 {
        struct Answer: Decodable { var index: UInt64 }
        precondition(target.transaction == nil, "a transaction can't have a condition")
        let body = try exchange(&message, with: Message()).body(transaction: nil)
        writtenTables = []
        filledTables = []
        let json = try await send(body, if: condition)
        guard let answer: Answer = PositionJSON.value(of: String(buffer: json)) else {
            throw ConnectorError(
                "write_tables returned no index; check that --endpoint is a MarbleDB node")
        }
        return answer.index
    }

    private func send(_ body: ByteBuffer, if condition: UnchangedTables) async throws -> ByteBuffer
    {
        var condition = condition
        while true {
            do {
                return try await target.client.result(of: "write_tables", condition.added(to: body))
            } catch {
                guard error.reason == .conflict,
                    let next = try await WriteAudit(target).renewed(condition)
                else { throw error }
                condition = next
            }
        }
    }

    /// Waits for all calls, because a transaction runs one statement at a time.
    package func wait() async throws { try await wait(leaving: -1) }

    private func wait(leaving byteCount: Int) async throws {
        while let first = calls.first, calls.reduce(0, { $0 + $1.byteCount }) > byteCount {
            calls.removeFirst()
            try await withTaskCancellationHandler {
                try await first.task.value
            } onCancel: {
                first.task.cancel()
            }
        }
    }

    private func enqueue(
        byteCount: Int, _ call: @escaping @Sendable (FlightClient) async throws -> Void
    ) {
        let task: Task<Void, any Error> = Task { [target, previous = calls.last?.task] in
            try await previous?.value
            try await call(target.client)
        }
        calls.append((task, byteCount))
    }

    private func send() async throws {
        guard !message.isEmpty else { return }
        let body: ByteBuffer = try exchange(&message, with: Message()).body(
            transaction: target.transaction)
        try await wait()
        enqueue(byteCount: body.readableBytes) {
            _ = try await $0.result(of: "write_tables", body)
        }
    }

    /// Flight SQL's command to append to an existing table.
    private static func ingestion(into table: String, in transaction: String) -> FlightDescriptor {
        let (failIfMissing, appendIfExists): (UInt64, UInt64) = (2, 2)
        var options: ProtobufWriter = ProtobufWriter()
        options.unsigned(1, failIfMissing)
        options.unsigned(2, appendIfExists)
        var command: ProtobufWriter = ProtobufWriter()
        command.bytes(1, options.buffer)
        command.string(2, table)
        command.string(6, transaction)
        var envelope: ProtobufWriter = ProtobufWriter()
        envelope.string(1, "type.googleapis.com/arrow.flight.protocol.sql.CommandStatementIngest")
        envelope.bytes(2, command.buffer)
        return .command(envelope.buffer)
    }
}
