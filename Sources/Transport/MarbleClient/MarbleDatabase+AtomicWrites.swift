internal import Foundation
internal import MarbleFlight

extension MarbleDatabase {
    /// How long a rollback may take. A transaction that the node doesn't hear from expires.
    private static let rollbackTimeout: Duration = .seconds(5)

    /// Changes existing tables and named positions in one atomic commit.
    ///
    /// ```swift
    /// let offset = try await db.positions("feed")["feed"]
    /// try await db.writeTables(
    ///     [MarbleWrite(trades, to: "trades")],
    ///     positions: [MarblePositionChange("feed", from: offset, to: "42")])
    /// ```
    /// The write is retried only if it certainly had no effect. After `outcomeUnknown` or
    /// `cancelled`, a consumer reads its position and resumes from there.
    /// - Parameters:
    ///   - writes: The rows, applied in order.
    ///   - truncate: The tables to empty before the writes.
    ///   - positions: The positions to change. Unless all have their expected values, the method
    ///     throws `positionMismatch` and writes nothing.
    ///   - batchByteCount: The approximate size of a message; keep it below half of the nodes'
    ///     `max_message_bytes`. A larger write is sent in a transaction, which requires SQL.
    /// - Returns: The number of rows changed.
    @discardableResult
    public func writeTables(
        _ writes: [MarbleWrite] = [], truncate: [String] = [],
        positions: [MarblePositionChange] = [], batchByteCount: Int = 4 << 20
    ) async throws(MarbleDatabaseError) -> Int {
        guard batchByteCount > 0 else {
            throw MarbleDatabaseError(.invalidArgument, "batchByteCount must be positive")
        }
        if writes.isEmpty, truncate.isEmpty, positions.isEmpty { return 0 }
        var whole: WriteTablesMessage = WriteTablesMessage(
            writes: writes, truncated: truncate, positions: positions)
        var keyNames: [String: [String]] = [:]
        for (number, write) in writes.enumerated() where write.operation == .delete {
            if keyNames[write.table] == nil {
                keyNames[write.table] = try await keys(of: write.table)
            }
            whole.writes[number].rows = write.rows.select(
                keyNames[write.table, default: []].compactMap { write.rows.schema.index(of: $0) })
        }
        let messages: [WriteTablesMessage] = whole.split(byteCount: batchByteCount)
        return try await Self.retrying { () async throws(MarbleDatabaseError) -> Int in
            if messages.count == 1 { return try await send(messages[0], in: nil) }
            return try await commitOnOneNode(messages)
        }
    }

    /// Returns the values of the named positions that exist; without names, of all readable
    /// positions. The read is linearizable.
    public func positions(_ names: String...) async throws(MarbleDatabaseError) -> [String: String]
    {
        struct Position: Decodable { var name, value: String }
        struct Answer: Decodable { var positions: [Position] }
        let answer: Answer = try await Self.retrying {
            () async throws(MarbleDatabaseError) -> Answer in
            try await act(
                "positions", JSONText.object(names.isEmpty ? [:] : ["names": names]), commits: false
            )
        }
        return answer.positions.reduce(into: [:]) { $0[$1.name] = $1.value }
    }

    /// Repeats an attempt after temporary failures that certainly had no effect.
    private static func retrying<Value>(
        _ attempt: () async throws(MarbleDatabaseError) -> Value
    ) async throws(MarbleDatabaseError) -> Value {
        let deadline: ContinuousClock.Instant = .now + patience
        var failureCount: Int = 0
        while true {
            do { return try await attempt() } catch {
                failureCount += 1
                let pause: Duration = backoff.pause(after: failureCount)
                guard
                    [.unavailable, .conflict].contains(error.code) || error.reason == .overloaded,
                    ContinuousClock.now + pause < deadline,
                    (try? await Task.sleep(for: pause)) != nil
                else { throw error }
            }
        }
    }

    // MARK: Transactions

    /// A transaction exists only on the node that began it.
    private func commitOnOneNode(_ messages: [WriteTablesMessage]) async throws(MarbleDatabaseError)
        -> Int
    {
        let node: (any DatabaseCalls)?
        do { node = try await calls.connectToOneNode() } catch { throw MarbleDatabaseError(error) }
        do {
            let rowCount: Int = try await (node.map(MarbleDatabase.init) ?? self).commit(messages)
            await node?.close()
            return rowCount
        } catch {
            await node?.close()
            var failure: MarbleDatabaseError = error
            if failure.reason == .transactionNotFound { failure.code = .unavailable }
            throw failure
        }
    }

    /// Sends the messages in a transaction. All calls of this database must reach the same node.
    private func commit(_ messages: [WriteTablesMessage]) async throws(MarbleDatabaseError) -> Int {
        guard let begun = try await run(.sql("BEGIN"), commits: false).first,
            begun.rowCount == 1, let column = begun.columns.first, column.type.isText
        else { throw Self.unreadable("BEGIN", cause: nil) }
        let name: String = column.string(at: 0)
        do {
            var rowCount: Int = 0
            for message in messages { rowCount += try await send(message, in: name) }
            _ = try await run(.sql("COMMIT", transaction: name), commits: true)
            return rowCount
        } catch {
            await rollBack(name)
            throw error
        }
    }

    /// Uses a separate task, so that a cancelled write also releases its transaction.
    private func rollBack(_ name: String) async {
        let rollback: Task<Void, Never> = Task {
            _ = try? await run(.sql("ROLLBACK", transaction: name), commits: false)
        }
        let timer: Task<Void, Never> = Task {
            try? await Task.sleep(for: Self.rollbackTimeout)
            rollback.cancel()
        }
        await rollback.value
        timer.cancel()
    }

    // MARK: Single calls

    private func run(_ request: ReadRequest, commits: Bool) async throws(MarbleDatabaseError)
        -> [ArrowRecordBatch]
    {
        try await MarbleBatches(
            database: self, request: request, table: nil, isWrite: commits, routing: .atMostOnce
        ).all()
    }

    private func send(_ message: WriteTablesMessage, in transaction: String?)
        async throws(MarbleDatabaseError) -> Int
    {
        struct Answer: Decodable { var rows: Int }
        let body: String = try message.body(transaction: transaction)
        let answer: Answer = try await act("write_tables", body, commits: transaction == nil)
        return answer.rows
    }

    private func act<Answer: Decodable>(
        _ type: String, _ body: @autoclosure () throws -> String, commits: Bool
    ) async throws(MarbleDatabaseError) -> Answer {
        do {
            let json: [UInt8] = try await calls.act(type, body: body())
            return try JSONDecoder().decode(Answer.self, from: Data(json))
        } catch let error as FlightError {
            throw MarbleDatabaseError(error, isWrite: commits)
        } catch {
            throw Self.unreadable(type, cause: error)
        }
    }

    private static func unreadable(_ request: String, cause: (any Error)?) -> MarbleDatabaseError {
        MarbleDatabaseError(
            .failed,
            "the result of \(request) can't be read: check that the server is a compatible version of MarbleDB",
            cause: cause)
    }
}
