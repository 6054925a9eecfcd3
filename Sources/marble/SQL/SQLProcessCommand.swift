import ArgumentParser
import Foundation
import MarbleEnvironment
import MarbleFlight
import MarbleSQLProcess

/// The process that a node runs its SQL in; not for people.
struct SQLProcessCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sql-engine", abstract: "Runs SQL for a node.", shouldDisplay: false)

    @Option var directory: String
    @Option var library: String?
    @Option var memoryBytes: Int
    @Option var spillDirectory: String
    @Option var spillBytes: Int
    @Option var statementsMax: Int

    /// The part of the memory that refreshes use outside of DuckDB.
    private var refreshBytes: Int { memoryBytes / 16 }

    /// - Parameter quarters: of the memory and the disk space that SQL may take.
    private func database(
        _ name: String, threadCount: Int, quarters: Int, less reserved: Int = 0
    ) throws(FlightError) -> SQLDatabase {
        // DuckDB makes only the last folder.
        try? FileManager.default.createDirectory(
            atPath: spillDirectory, withIntermediateDirectories: true)
        return try SQLDatabase(
            libraryPath: library ?? DuckDBLibrary.defaultPath,
            limits: SQLLimits(
                memoryByteCountMax: memoryBytes / 4 * quarters - reserved,
                threadCount: threadCount,
                spillDirectory: "\(spillDirectory)/\(name)",
                spillByteCountMax: spillBytes / 4 * quarters))
    }

    /// DuckDB doesn't count all of its memory, such as that of a long string. A statement that goes far over the limit, or
    /// exhausts the machine or the control group, ends this process and not the node.
    private func limitMemory() {
        #if os(Linux)
            let byteCount = rlim_t(
                2 * min(memoryBytes, 1 << 60) + 2 << 30 + statementsMax
                    * SQLProcessService.threadByteCount)
            var limit = rlimit(rlim_cur: byteCount, rlim_max: byteCount)
            setrlimit(__rlimit_resource_t(RLIMIT_DATA.rawValue), &limit)
            // Should the kernel have to kill a process, it chooses this one.
            try? FileHandle(forWritingAtPath: "/proc/self/oom_score_adj")?.write(
                contentsOf: Data("1000".utf8))
            let groups = ProcessMemory.text("/proc/self/cgroup") ?? ""
            MemoryGuard(limitPaths: ProcessMemory.limitPaths(controlGroups: groups)) {
                ProcessMemory.text($0)
            }.start()
        #endif
    }

    func run() async throws {
        limitMemory()
        let sockets = SQLSockets(directory: directory)
        let server: FlightServer
        do throws(FlightError) {
            // Each statement has a thread of the service.
            let database = try database("one", threadCount: 1, quarters: 1)
            let parallelDatabase = try self.database(
                "many", threadCount: ProcessInfo.processInfo.activeProcessorCount, quarters: 3,
                less: refreshBytes)
            var configuration = FlightClientConfiguration(host: "localhost", port: 0)
            configuration.unixSocketPath = sockets.node
            configuration.messageByteCountMax = 1 << 30
            let service = SQLProcessService(
                database: database, parallelDatabase: parallelDatabase,
                node: FlightClient(configuration: configuration),
                statementCountMax: statementsMax, refreshByteCountMax: refreshBytes)
            var serving = FlightServerConfiguration(unixSocketPath: sockets.engine)
            serving.concurrentStreamsMax = SQLSockets.callCountMax
            server = FlightServer(configuration: serving, service: service)
            try await server.start()
        } catch {
            return try StandardOutput.line(DuckDBLibrary.advising(error).message)
        }
        try StandardOutput.line(SQLSockets.readyLine)
        // The node holds the other end, and closes it when it stops, however that comes about.
        await Task.detached { while !FileHandle.standardInput.availableData.isEmpty {} }.value
        await server.stop(gracefully: .zero)
        // The node may have had no time for it.
        try? FileManager.default.removeItem(atPath: directory)
    }
}
