internal import Logging
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore
internal import Synchronization

/// Widens the columns of tables with `add_columns` for their writers. It never changes a stored value.
final class TableWidener: Sendable {
    private struct Attempt: Hashable {
        let tableID: UInt64
        let field: ArrowField
    }

    private struct State {
        /// By table, the last widening that has begun.
        var tasks: [String: (task: Task<Void, Never>, number: Int)] = [:]
        var taskCount: Int = 0
        var refusals: [Attempt: (reason: String, expiry: Instant)] = [:]
    }

    /// An attempt can read the whole table, so a refused one is not repeated for every request.
    private static let refusalLifetime: Duration = .seconds(60)
    private static let refusalCountMax: Int = 256
    private static let attemptCountMax: Int = 10

    private let engine: Engine
    private let converter: ColumnConverter
    private let state: Mutex<State> = Mutex(State())

    init(engine: Engine, converter: ColumnConverter) {
        (self.engine, self.converter) = (engine, converter)
    }

    /// `widen_columns`: see its declaration.
    func perform(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let (table, text) = try (reader.requiredString("table"), reader.requiredString("schema"))
        try reader.finish()
        let schema = try ArrowIPC.decodeEncapsulatedSchema(
            ArrowBuffer(TableActions.schemaMessage(text)))
        guard !StagingTable.isName(table) else { throw TableAccess.denial(ofStagingTable: table) }
        let notes = try await widen(table, for: schema.fields)
        return JSONWriter.object { $0.member("notes", strings: notes) }
    }

    /// Returns a note for each column that has not got the wanted type.
    ///
    /// A copy of a large table outlasts a sender's patience, so it continues if the caller is cancelled.
    func widen(_ table: String, for wanted: [ArrowField]) async throws -> [String] {
        let (results, continuation) = AsyncThrowingStream<[String], any Error>.makeStream()
        state.withLock { state in
            state.taskCount += 1
            let (previous, number) = (state.tasks[table]?.task, state.taskCount)
            let task = Task.detached {
                await previous?.value
                do {
                    var notes: [String] = []
                    for field in wanted { notes += try await self.widen(field, of: table) }
                    continuation.yield(notes)
                } catch { continuation.finish(throwing: error) }
                self.state.withLock {
                    if $0.tasks[table]?.number == number { $0.tasks[table] = nil }
                }
            }
            state.tasks[table] = (task, number)
        }
        for try await notes in results { return notes }
        throw CancellationError()
    }

    private func widen(_ wanted: ArrowField, of name: String) async throws -> [String] {
        var attemptCount = 0
        while true {
            attemptCount += 1
            try await engine.node.barrier.linearize()
            let table = try engine.node.database.table(named: name)
            guard table.options.addsColumns else {
                throw FlightError(
                    .failedPrecondition,
                    "table \(JSONValue.quoted(name)) lacks the option add_columns; change its columns with ALTER TABLE"
                )
            }
            guard let old = table.schema.fields.first(where: { $0.name == wanted.name }) else {
                throw FlightError(
                    .failedPrecondition,
                    "table \(JSONValue.quoted(name)) has no column \(JSONValue.quoted(wanted.name))",
                    reason: .schemaMismatch)
            }
            do { return try await widen(old, for: wanted, in: table) } catch
                where attemptCount < Self.attemptCountMax
                && FlightError(answering: error).reason == .tableAltered
            {
                // Another writer has changed the columns.
            }
        }
    }

    private func widen(_ old: ArrowField, for wanted: ArrowField, in table: TableDescription)
        async throws -> [String]
    {
        let widening = ColumnWidening(of: old, for: wanted)
        var refusal: String?
        func notes(hasChanged: Bool) -> [String] {
            let effect = hasChanged ? "has not got the usual type" : "can't be widened"
            return refusal.map {
                ["column \(JSONValue.quoted(old.name)) \(effect) for the new values: \($0)"]
            } ?? []
        }
        for candidate in widening.candidates {
            let (attempt, now) = (
                Attempt(tableID: table.id, field: candidate), engine.node.runtime.now
            )
            if let known = state.withLock({ $0.refusals[attempt] }), now < known.expiry {
                refusal = refusal ?? known.reason
                continue
            }
            do {
                try await converter.convert(
                    old, of: table.name, through: widening.steps(to: candidate)
                ) {
                    await IdempotencyKey.noteWidening(of: table.name, from: $0, in: engine)
                }
                return notes(hasChanged: true)
            } catch {
                let failure = FlightError(answering: error)
                let exceedsLimit =
                    failure.code == .resourceExhausted
                    && ![.overloaded, .diskFull].contains(failure.reason)
                guard
                    exceedsLimit || [.invalidArgument, .failedPrecondition].contains(failure.code),
                    failure.reason != .tableAltered
                else { throw error }
                // The message may quote a stored value or a view that the writer may not read.
                let reason =
                    exceedsLimit
                    ? "the table would exceed a limit"
                    : failure.code == .invalidArgument
                        ? "a stored value doesn't fit that type"
                        : "a view, key or constraint depends on its present type"
                engine.node.logger.warning(
                    "a column can't be widened",
                    metadata: [
                        "table": "\(table.name)", "column": "\(old.name)", "reason": "\(reason)",
                    ])
                refusal = refusal ?? reason
                state.withLock { state in
                    if state.refusals.count >= Self.refusalCountMax { state.refusals = [:] }
                    state.refusals[attempt] = (
                        reason, engine.node.runtime.now + Self.refusalLifetime
                    )
                }
            }
        }
        return notes(hasChanged: false)
    }
}
