internal import Foundation
internal import Logging
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOConcurrencyHelpers

/// Runs a node's SQL in child processes, which it starts and ends as `SQLProcessRoster` decides.
final class SQLProcesses: SQLProcessCalling {
    private typealias ProcessID = SQLProcessRoster.ProcessID

    private struct Entry {
        let id: ProcessID
        let role: SQLProcessRole
        let start: Task<SQLProcess, any Error>
        /// Nil until a call has awaited the start.
        var process: SQLProcess?
        /// The largest overhead of any of its oversized statements. Its calls still need it after the process has exited.
        let largestByteCount: NIOLockedValueBox<Int> = NIOLockedValueBox(0)
        /// Unlike the roster, it still tells after the process has exited.
        let isRetired: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

        /// The error for a call that has probably not caused the process's lack of memory; nil if it may have.
        func displacement(of work: SQLWork) -> FlightError? {
            let message: String
            if isRetired.withLockedValue({ $0 }) {
                message =
                    "the SQL process ran out of memory, probably because of a cancelled statement that it was still running; try again"
            } else if work.overheadByteCount < largestByteCount.withLockedValue({ $0 }) {
                message =
                    "the SQL process for long statements ran out of memory, probably because of a longer statement; try again"
            } else {
                return nil
            }
            return FlightError(.resourceExhausted, message, reason: .overloaded)
        }
    }

    private struct State {
        var settings: NodeSQL
        var roster: SQLProcessRoster = SQLProcessRoster()
        var entries: [ProcessID: Entry] = [:]
        /// Removes the spill files of the node's previous run, before the first process starts.
        var cleaning: Task<Void, Never>?
        /// Completes once all processes that were ended so far have been cleaned up.
        var ending: Task<Void, Never>?
        var isStopped: Bool = false

        mutating func end(_ ids: [ProcessID]) {
            for id in ids {
                guard let entry = entries.removeValue(forKey: id) else { continue }
                ending = Task.detached { [ending] in
                    try? await entry.start.value.end()
                    await ending?.value
                }
            }
        }
    }

    /// How long cancelled work may take to stop. Its client waits meanwhile.
    private static let stopTimeMax: Duration = .seconds(3)
    /// The process for oversized statements ends after an idle time of one to two such intervals.
    private static let idleInterval: Duration = .seconds(5)

    private let state: NIOLockedValueBox<State>
    private let spillDirectory: String
    private let sql: SQLResources
    private let logger: Logger

    init(_ settings: NodeSQL, dataDirectory: String, sql: SQLResources, logger: Logger) {
        state = NIOLockedValueBox(State(settings: settings.ofProcess))
        (spillDirectory, self.sql, self.logger) = (dataDirectory + "/sql", sql, logger)
    }

    /// Changes the settings. Each running process is replaced once it is idle.
    func change(_ settings: NodeSQL) {
        state.withLockedValue { state in
            guard state.settings != settings.ofProcess else { return }
            state.settings = settings.ofProcess
            state.end(state.roster.outdate())
        }
    }

    func stop() async {
        let ending: Task<Void, Never>? = state.withLockedValue { state in
            state.isStopped = true
            for id in Array(state.entries.keys) { state.end(state.roster.fail(id)) }
            return state.ending
        }
        await ending?.value
    }

    func call<Result>(for work: SQLWork, _ body: (SQLChannel) async throws -> Result) async throws
        -> Result
    {
        let (call, entry) = try begin(work)
        if entry.role == .oversized {
            entry.largestByteCount.withLockedValue { $0 = max($0, work.overheadByteCount) }
        }
        let process =
            if let known = entry.process { known } else { try await awaitStart(of: entry) }
        do {
            let result = try await body(SQLChannel(process.client, for: call))
            update { $0.finish(call.id) }
            return result
        } catch {
            let status = error as? FlightError
            // DuckDB refuses everything after such an error.
            if status?.reason == .sqlEngineFailed { update { $0.fail(entry.id) } }
            if let status, let loss = await process.loss(causing: status) {
                update { $0.fail(entry.id) }
                guard loss.reason == .outOfMemory else { throw loss }
                throw entry.displacement(of: work) ?? loss
            }
            var hasEnded = status?.isAnswer == true && !Task.isCancelled
            if !hasEnded {
                hasEnded = await process.confirmsEnd(of: call, within: Self.stopTimeMax)
            }
            if hasEnded {
                update { $0.finish(call.id) }
            } else {
                abandon(call, in: process, entry)
            }
            throw status?.withDiagnosis ?? error
        }
    }

    private func update(_ event: (inout SQLProcessRoster) -> [ProcessID]) {
        state.withLockedValue { $0.end(event(&$0.roster)) }
    }

    private func begin(_ work: SQLWork) throws -> (SQLCall, Entry) {
        try state.withLockedValue { state in
            guard !state.isStopped else { throw FlightError(.unavailable, "this node is stopping") }
            let isOversized = SQLMemoryPlan(.queries, setting: state.settings.memoryByteCountMax)
                .isOversized(overheadByteCount: work.overheadByteCount)
            let role: SQLProcessRole =
                work.isRefresh ? .refreshes : isOversized ? .oversized : .queries
            while true {
                let assigned = state.roster.begin(role)
                let entry = state.entries[assigned.process] ?? start(assigned.process, role, &state)
                var call = work.call
                call.id = assigned.call
                if entry.process?.isRunning != false { return (call, entry) }
                state.end(state.roster.fail(entry.id))
            }
        }
    }

    private func start(_ id: ProcessID, _ role: SQLProcessRole, _ state: inout State) -> Entry {
        let cleaning =
            state.cleaning
            ?? Task.detached { [spillDirectory] in
                _ = try? FileManager.default.removeItem(atPath: spillDirectory)
            }
        let start = Task.detached { [self, settings = state.settings] in
            await cleaning.value
            return try await SQLProcess(
                role, settings, spillDirectory: "\(spillDirectory)/\(id)", tables: sql.tables,
                logger: logger)
        }
        let entry = Entry(id: id, role: role, start: start)
        (state.cleaning, state.entries[id]) = (cleaning, entry)
        if role == .oversized { endWhenIdle(id) }
        return entry
    }

    private func awaitStart(of entry: Entry) async throws -> SQLProcess {
        do {
            let process = try await entry.start.value
            state.withLockedValue { $0.entries[entry.id]?.process = process }
            return process
        } catch {
            update { $0.fail(entry.id) }
            throw error
        }
    }

    private func endWhenIdle(_ id: ProcessID) {
        Task.detached { [state] in
            while state.withLockedValue({ $0.entries[id] != nil }) {
                let call = state.withLockedValue { $0.roster.lastCall(ofIdle: id) }
                try await Task.sleep(for: Self.idleInterval)
                if let call { state.withLockedValue { $0.end($0.roster.expire(after: call)) } }
            }
        }
    }

    /// Retires the process, and lists the work until it ends, by itself or with the process.
    private func abandon(_ call: SQLCall, in process: SQLProcess, _ entry: Entry) {
        logger.warning(
            "DuckDB can't interrupt cancelled work; its SQL process ends after its other statements",
            metadata: process.metadata)
        let unlist = sql.running.linger(view: entry.role == .refreshes ? SQLWork.view : nil)
        update { roster in
            if !roster.isRetired(entry.id) { process.send(.retired) }
            entry.isRetired.withLockedValue { $0 = true }
            return roster.abandon(call.id)
        }
        Task.detached { [self] in
            await process.awaitEnd(ofAbandoned: call)
            update { roster in
                guard process.isRunning else { return roster.fail(entry.id) }
                let ended = roster.finish(call.id)
                if !roster.isRetired(entry.id) {
                    process.send(.reinstated)
                    entry.isRetired.withLockedValue { $0 = false }
                }
                return ended
            }
            unlist()
        }
    }
}
