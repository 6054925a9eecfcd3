internal import MarbleArrow
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import NIOCore

/// The rows of a `SUBSCRIBE`. It reads committed changes, regardless of the transaction around it.
final class Subscription: RowSource {
    /// A progress row repeats only after so long a wait, or else a fetch would often return it instead of the next change.
    private static let idleTimeMin: Duration = .seconds(1)
    private static let fillCountMax: Int = 100_000

    private let statement: SubscribeStatement
    private let context: StatementContext
    private let table: String
    /// Nil after its end.
    private var stream: (any ChangeStream)?
    private var rows: SubscriptionRows
    /// No batch is empty.
    private var pending: [ArrowRecordBatch] = []
    /// What ends the subscription after the pending rows.
    private var failure: (any Error)?
    /// The client has received these, and they still apply.
    private var viewWarnings: [String] = []

    static func schema(of statement: SubscribeStatement, _ context: StatementContext) async throws
        -> ArrowSchema
    {
        try await Subscription(statement, context).schema
    }

    /// Includes all commits after its return. The first fetch reads the snapshot.
    init(_ statement: SubscribeStatement, _ context: StatementContext) async throws {
        guard let table = try await NamedTable(statement.table, context.session), !table.isTemporary
        else {
            throw WireError(
                .wrongObjectType,
                "\"\(statement.table.joined(separator: "."))\" has no change stream; subscribe to a permanent table or a materialized view"
            )
        }
        try await table.waitForView(in: context.session)
        let stream: any ChangeStream
        do {
            stream = try await context.services.changes.open(
                statement.ticket(for: table), for: context.connection.login.address,
                memory: context.session.host.memory)
        } catch { throw Self.addingRemedy(to: error) }
        (self.statement, self.context, self.table) = (statement, context, table.storedName)
        self.stream = stream
        rows = SubscriptionRows(stream.schema, reportsProgress: statement.reportsProgress)
        schema = context.style.reported(rows.schema)
    }

    /// With the types that the client is told.
    let schema: ArrowSchema

    /// With a limit, it waits only for its first rows and the rest of their commit, because many drivers deliver nothing before a fetch ends.
    func fetch(rowCountMax: Int?, _ take: (ArrowRecordBatch) async throws -> Void) async throws
        -> Bool
    {
        var (remaining, idleStart) = (rowCountMax ?? .max, ContinuousClock.now)
        do {
            while remaining > 0 {
                try Task.checkCancellation()
                let access = try await TableAccess(
                    context.connection.identity(), context.session.host.database)
                try access.require(.reader, table: table, for: "SUBSCRIBE")
                warnOfFailedView(for: access)
                while remaining > 0, let batch = takePending(rowCountMax: remaining) {
                    remaining -= batch.rowCount
                    try await take(batch)
                    idleStart = .now
                }
                let mayReturn = statement.follows && rows.isComplete && remaining < rowCountMax ?? 0
                if remaining == 0 || mayReturn { break }
                if let failure { throw failure }
                guard stream != nil else { return true }
                // The transaction around it must not expire meanwhile.
                _ = try? context.transaction.map(context.session.transaction)
                try await context.connection.flush()
                try await receive(idleSince: idleStart)
            }
            return false
        } catch {
            let error = Self.addingRemedy(to: error)
            (stream, pending, failure) = (nil, [], error)
            throw error
        }
    }

    /// Throws if `fill` could have to add too many rows.
    func checkFetch(rowCount: Int) throws {
        guard statement.follows, statement.reportsProgress, rowCount > Self.fillCountMax else {
            return
        }
        throw WireError(
            .programLimitExceeded,
            "a FETCH from SUBSCRIBE is limited to \(Self.fillCountMax) rows; use FETCH ALL")
    }

    /// Repeats the last progress row, if any, up to so many times after a fetch that has returned early.
    func fill(rowCount: Int) throws {
        assert(
            pending.isEmpty && rows.isComplete, "A fetch returns early only after a whole commit.")
        pending = try rows.lastProgress(count: min(rowCount, 1024))
    }

    /// Warns once for each failure. An idle stream has a message every few seconds, so a waiting client learns of it too.
    private func warnOfFailedView(for access: TableAccess) {
        let current =
            FailedViewWarnings(context.session.host.database, for: access)?.messages(about: [table])
            ?? []
        guard exchange(&viewWarnings, with: current) != current else { return }
        for warning in current { context.client.notify(WireError(.warning, warning)) }
    }

    private func takePending(rowCountMax: Int) -> ArrowRecordBatch? {
        guard let first = pending.first else { return nil }
        guard first.rowCount > rowCountMax else { return pending.removeFirst() }
        pending[0] = first.slice(offset: rowCountMax, length: first.rowCount - rowCountMax)
        return first.slice(offset: 0, length: rowCountMax)
    }

    private func receive(idleSince: ContinuousClock.Instant) async throws {
        guard let message = try await stream?.next() else { return stream = nil }
        let reportsIdle = !statement.follows || .now - idleSince >= Self.idleTimeMin
        pending = try rows.rows(of: message, reportsIdle: reportsIdle).filter { $0.rowCount > 0 }
        guard let index = message.columnChange else { return }
        stream = nil
        let ending = WireError(
            .objectNotInPrerequisiteState,
            "the columns of table \"\(table)\" have changed; subscribe again WITH (after = \(index)), which loses no change"
        )
        guard !statement.follows, statement.reportsProgress else { return failure = ending }
        // A driver that buffers the result would discard it after an error, and so never get past this index.
        context.connection.output.write(ending, as: .warning)
    }

    private static func addingRemedy(to error: any Error) -> any Error {
        guard let lost = error as? FlightError, lost.reason == .changesUnavailable else {
            return error
        }
        return WireError(
            .snapshotTooOld, "\(lost.message). To reload, run SUBSCRIBE without the option after")
    }
}
