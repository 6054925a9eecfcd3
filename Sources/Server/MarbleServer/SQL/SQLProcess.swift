internal import CoreMetrics
internal import Foundation
internal import Logging
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
internal import NIOCore

/// One child process that runs SQL. A statement that takes all its memory, or meets a fault of DuckDB's, ends this process and
/// not the node.
final class SQLProcess: Sendable {
    let client: FlightClient
    /// Identifies the process in the log.
    let metadata: Logger.Metadata
    private let process: Process
    private let server: FlightServer
    private let directories: [String]
    /// The process exits when this pipe closes, and so with the node. Nil once it is closed.
    ///
    /// On Linux, Foundation never releases a `Process` that has run, so its pipes must be closed explicitly.
    private let input: NIOLockedValueBox<FileHandle?>
    /// The node keeps the pipe's other end open too, so that a signal to a dead process can't raise `SIGPIPE`.
    private let inputReader: FileHandle
    private let logger: Logger
    /// Whether the node has ended the process while it was still running.
    private let wasKilled: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

    /// The views' scheduler limits the number of refreshes, so `sql_statements_max` doesn't apply to them.
    private static let refreshCountMax: Int = 128

    /// Starts the process, and returns once it accepts calls.
    init(
        _ role: SQLProcessRole, _ settings: NodeSQL, spillDirectory: String, tables: SQLTables,
        logger: Logger
    ) async throws {
        guard let program = settings.program else {
            throw FlightError(
                .unimplemented,
                "SQL requires the marble executable, whose path is not configured; specify it when you open the database (marbleProgram), or read tables without SQL"
            )
        }
        let directory = try ChildPipes.makeDirectory(for: "sql")
        let sockets = SQLSockets(directory: directory)
        var serving = FlightServerConfiguration(unixSocketPath: sockets.node)
        serving.concurrentStreamsMax = SQLSockets.callCountMax
        server = FlightServer(configuration: serving, service: tables, logger: logger)
        directories = [directory, spillDirectory]
        process = Process()
        process.executableURL = URL(fileURLWithPath: program)
        let countMax = role == .refreshes ? Self.refreshCountMax : settings.statementCountMax
        process.arguments =
            [
                "sql-engine", "--role", role.rawValue, "--directory", directory,
                "--memory-bytes", "\(settings.memoryByteCountMax)", "--spill-directory",
                spillDirectory, "--spill-bytes", "\(settings.spillByteCountMax)",
                "--statements-max", "\(countMax)",
            ] + (settings.libraryPath.map { ["--library", $0] } ?? [])
        // DuckDB allocates megabytes for each grouping, which huge pages provide with far fewer faults. Each arena then takes
        // 2 MiB, so there are fewer than glibc's eight per core. Other C libraries ignore the variables.
        var environment = ProcessInfo.processInfo.environment
        for (name, value) in [
            ("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1"),
            ("MALLOC_ARENA_MAX", "\(2 * ProcessInfo.processInfo.activeProcessorCount)"),
        ] where environment[name] == nil {
            environment[name] = value
        }
        process.environment = environment
        do {
            try await server.start()
            let (writer, reader) = try await Self.launch(process)
            (input, inputReader) = (NIOLockedValueBox<FileHandle?>(writer), reader)
        } catch {
            await server.stop(gracefully: .zero)
            for path in directories { try? FileManager.default.removeItem(atPath: path) }
            throw error
        }
        var configuration = FlightClientConfiguration(host: "localhost", port: 0)
        configuration.unixSocketPath = sockets.engine
        configuration.messageByteCountMax = 1 << 30
        configuration.windowByteCount =
            min(
                SQLMemoryPlan(role, setting: settings.memoryByteCountMax).bufferByteCount,
                role == .refreshes ? .max : 1 << 20)
        // Each process would have series of its own.
        configuration.metricsFactory = NOOPMetricsHandler.instance
        client = FlightClient(configuration: configuration, logger: logger)
        metadata = ["process": "\(process.processIdentifier)", "role": "\(role.rawValue)"]
        self.logger = logger
        logger.info("SQL process started", metadata: metadata)
    }

    /// Returns both ends of the standard input of the process once it is ready.
    private static func launch(_ process: Process) async throws -> (
        writer: FileHandle, reader: FileHandle
    ) {
        let (input, reader, output) = try ChildPipes.launch(process)
        let text: String = await withCheckedContinuation { continuation in
            Thread.detachNewThread {
                continuation.resume(
                    returning: String(decoding: output.availableData, as: UTF8.self))
            }
        }
        try? output.close()
        guard text.hasPrefix(SQLSockets.readyLine) else {
            try? input.close()
            throw FlightError(
                .failedPrecondition, text.isEmpty ? "the SQL process exited during startup" : text)
        }
        return (input, reader)
    }

    var isRunning: Bool { process.isRunning && !wasKilled.withLockedValue { $0 } }

    func send(_ signal: SQLProcessSignal) {
        input.withLockedValue { _ = try? $0?.write(contentsOf: [signal.rawValue]) }
    }

    /// Kills the process, and removes its files.
    func end() async {
        if process.isRunning {
            wasKilled.withLockedValue { $0 = true }
            kill(process.processIdentifier, SIGKILL)
        } else {
            logger.warning(
                "the SQL process exited; the next statement restarts it", metadata: metadata)
        }
        let writer: FileHandle? = input.withLockedValue { $0.take() }
        try? writer?.close()
        try? inputReader.close()
        await client.close()
        await server.stop(gracefully: .zero)
        for path in directories { try? FileManager.default.removeItem(atPath: path) }
    }

    /// The error for the client, if the end of the process is the cause of a call's error.
    func loss(causing error: FlightError) async -> FlightError? {
        guard !Task.isCancelled,
            error.code == .cancelled || error.code == .unavailable && !error.isAnswer
        else { return nil }
        // The sockets close shortly before the exit is reported.
        for _ in 0..<200 where error.code == .unavailable && isRunning {
            try? await Task.sleep(for: .milliseconds(10))
        }
        guard !isRunning else { return nil }
        guard !wasKilled.withLockedValue({ $0 }) else {
            return FlightError(
                .unavailable, "the node stopped its SQL process during the statement; try again",
                cause: error)
        }
        return FlightError(
            .resourceExhausted,
            "the SQL process exited while running the statement, most likely because statements used too much memory (sql_memory_bytes); the next statement restarts it",
            reason: .outOfMemory, cause: error)
    }

    /// Whether the work of a failed or cancelled call ends in time. The current task may be cancelled.
    func confirmsEnd(of call: SQLCall, within timeout: Duration) async -> Bool {
        await Task.detached { await self.awaitEnd(of: call, by: SQLCall.awaitEndAction, timeout) }
            .value
    }

    /// Returns once the work or the process has ended.
    func awaitEnd(ofAbandoned call: SQLCall) async {
        while await !awaitEnd(of: call, by: SQLCall.abandonAction, nil) {
            try? await Task.sleep(for: .milliseconds(100))
        }
    }

    private func awaitEnd(of call: SQLCall, by action: String, _ timeout: Duration?) async -> Bool {
        guard isRunning else { return true }
        var options = call.options
        options.timeout = timeout
        let reply = try? await client.doAction(FlightAction(type: action), options: options)
        return reply != nil || !isRunning
    }

}
