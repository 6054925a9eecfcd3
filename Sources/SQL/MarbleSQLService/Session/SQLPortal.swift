package import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLProcess

/// A statement whose rows are fetched in steps, by one task at a time. Releasing the portal ends the statement.
///
/// Only a query that may have to wait for a later fetch gets its own task. That task stays at most one batch ahead.
package final class SQLPortal {
    typealias Execution =
        @Sendable (_ take: (ArrowStreamPart) async throws -> Void) async throws -> SQLOutcome

    private enum State {
        case ready(Execution)
        case running(Producer)
        case ended(SQLOutcome)
        case failed(any Error)
    }

    /// Runs a statement in a task that waits for demand after each part.
    private struct Producer {
        let task: Task<SQLOutcome, any Error>
        private let parts: AsyncStream<ArrowStreamPart>
        private let demand: AsyncStream<Void>.Continuation

        init(_ execute: @escaping Execution) {
            let (parts, output) = AsyncStream.makeStream(of: ArrowStreamPart.self)
            let (demands, demand) = AsyncStream.makeStream(of: Void.self)
            (self.parts, self.demand) = (parts, demand)
            task = Task {
                defer { output.finish() }
                var demands = demands.makeAsyncIterator()
                await demands.next()
                return try await execute { part in
                    output.yield(part)
                    await demands.next()
                    try Task.checkCancellation()
                }
            }
        }

        /// Nil once the task has ended.
        func next() async throws -> ArrowStreamPart? {
            demand.yield()
            for await part in parts { return part }
            try Task.checkCancellation()
            return nil
        }
    }

    /// Known before the first rows are taken; nil for a statement that returns none.
    package private(set) var schema: ArrowSchema?
    /// Receives each warning about a failed view during the first fetch, before any rows.
    package var warn: (String) -> Void = { _ in }
    /// The statement, and the permissions that it runs with.
    var origin: (statement: ParsedStatement, access: StatementAccess)?
    /// Provides the memory for rows that outlast their statement.
    var host: (any SQLHost)?
    private var heldRows: MemoryReservation?
    private let isBounded: Bool
    private var state: State
    private var decoder: FlightBatchDecoder = FlightBatchDecoder(validation: .structure)
    /// The rows beyond the last fetch's limit. No batch is empty.
    private var pending: [ArrowRecordBatch] = []

    /// - Parameter isBounded: whether the whole result may be held in memory.
    init(isBounded: Bool, _ execute: @escaping Execution) {
        (self.isBounded, state) = (isBounded, .ready(execute))
    }

    deinit { if case .running(let producer) = state { producer.task.cancel() } }

    /// Nil until the statement has succeeded. A change succeeds in the first fetch, even if rows of `RETURNING` remain.
    package var outcome: SQLOutcome? {
        if case .ended(let outcome) = state { outcome } else { nil }
    }

    /// Passes the next rows to `take`, and returns false if more remain. After an error, every fetch throws that error.
    package func fetch(rowCountMax: Int?, _ take: (ArrowRecordBatch) async throws -> Void)
        async throws -> Bool
    {
        var remaining = rowCountMax ?? .max
        precondition(remaining >= 0, "a row limit isn't negative")
        func drain() async throws {
            while remaining > 0, !pending.isEmpty {
                var rows = pending.removeFirst()
                if rows.rowCount > remaining {
                    pending.insert(
                        rows.slice(offset: remaining, length: rows.rowCount - remaining), at: 0)
                    rows = rows.slice(offset: 0, length: remaining)
                }
                remaining -= rows.rowCount
                try await take(rows)
            }
        }
        do {
            while true {
                try await drain()
                guard pending.isEmpty else { return false }
                switch state {
                case .ready(let execute) where isBounded || rowCountMax == nil:
                    let outcome = try await execute { part in
                        try receive(part)
                        try await drain()
                    }
                    try end(with: outcome)
                case .ready(let execute): state = .running(Producer(execute))
                case .running(let producer):
                    if let part = try await producer.next() {
                        try receive(part)
                    } else {
                        try await end(with: producer.task.value)
                    }
                case .ended: return true
                case .failed(let error): throw error
                }
            }
        } catch {
            if case .running(let producer) = state { producer.task.cancel() }
            (state, pending) = (.failed(error), [])
            throw error
        }
    }

    private func receive(_ part: ArrowStreamPart) throws {
        switch part {
        case .schema(let columns):
            schema = columns
            for warning in ResultNotices.all(in: columns) { warn(warning) }
        case .rows(let rows): if rows.rowCount > 0 { pending.append(rows) }
        case .encoded:
            let rows = try decoder.decode(part.message)
            if schema == nil, let columns = decoder.schema { try receive(.schema(columns)) }
            if let rows { try receive(.rows(rows)) }
        }
    }

    private func end(with outcome: SQLOutcome) throws {
        state = .ended(outcome)
        // The statement has had this memory until now, and may have changed rows.
        let byteCount = pending.reduce(outcome.rows?.byteCount ?? 0) { $0 + $1.byteCount }
        if byteCount >= ReadMemory.stepByteCount {
            heldRows = host?.memory.reservation(for: .cursor)
            heldRows?.force(to: byteCount)
        }
        for warning in outcome.warnings { warn(warning) }
        guard let rows = outcome.rows else { return }
        schema = rows.schema
        try receive(.rows(rows))
    }
}
