import ArgumentParser
import Foundation
import MarbleEnvironment
import MarbleFlight
import MarbleSQLProcess

/// A process that a node runs its SQL in; not for people.
struct SQLProcessCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sql-engine", abstract: "Runs SQL for a node.", shouldDisplay: false)

    @Option var role: SQLProcessRole
    @Option var directory: String
    @Option var library: String?
    @Option var memoryBytes: Int
    @Option var spillDirectory: String
    @Option var spillBytes: Int
    @Option var statementsMax: Int

    private var memory: SQLMemoryPlan { SQLMemoryPlan(role, setting: memoryBytes) }

    /// DuckDB doesn't count all of its memory, such as that of a long string. A statement that goes far over the limit, or
    /// exhausts the machine or the control group, ends this process and not the node.
    private func limitMemory() -> MemoryGuard {
        let groups = ProcessMemory.text("/proc/self/cgroup") ?? ""
        let memoryGuard = MemoryGuard(
            memory, limitPaths: ProcessMemory.limitPaths(controlGroups: groups)
        ) {
            ProcessMemory.text($0)
        }
        #if os(Linux)
            let byteCount = rlim_t(
                2 * memory.byteCount + 2 << 30 + statementsMax * SQLProcessService.threadByteCount)
            var limit = rlimit(rlim_cur: byteCount, rlim_max: byteCount)
            setrlimit(__rlimit_resource_t(RLIMIT_DATA.rawValue), &limit)
            OutOfMemoryKiller.preferThisProcess()
            memoryGuard.start()
            returnFreedMemory()
        #endif
        return memoryGuard
    }

    /// glibc would retain the peak of each SQL process, which the node and the other processes then lack.
    private func returnFreedMemory() {
        let byteCount = memory.byteCount
        FlightAllocator.limitFreedMemory(byteCountMax: min(byteCount / 16, 256 << 20))
        Thread.detachNewThread {
            while true {
                Thread.sleep(forTimeInterval: 1)
                if ProcessMemory.anonymousByteCount ?? 0 > byteCount / 2 { FlightAllocator.trim() }
            }
        }
    }

    func run() async throws {
        let memoryGuard = limitMemory()
        let sockets = SQLSockets(directory: directory)
        let server: FlightServer
        do throws(FlightError) {
            let databases = try SQLDatabases(
                libraryPath: library ?? DuckDBLibrary.defaultPath, memory: memory,
                spillDirectory: spillDirectory, spillByteCountMax: spillBytes)
            var configuration = FlightClientConfiguration(host: "localhost", port: 0)
            configuration.unixSocketPath = sockets.node
            configuration.messageByteCountMax = 1 << 30
            configuration.windowByteCount = memory.bufferByteCount
            let service = SQLProcessService(
                databases: databases, memory: memory,
                node: FlightClient(configuration: configuration), statementCountMax: statementsMax)
            var serving = FlightServerConfiguration(unixSocketPath: sockets.engine)
            serving.concurrentStreamsMax = SQLSockets.callCountMax
            server = FlightServer(configuration: serving, service: service)
            try await server.start()
        } catch {
            return try StandardOutput.line(DuckDBLibrary.advising(error).message)
        }
        try StandardOutput.line(SQLSockets.readyLine)
        // The node holds the other end, and closes it when it stops, however that comes about.
        await withCheckedContinuation { continuation in
            Thread.detachNewThread {
                while let byte = FileHandle.standardInput.availableData.last {
                    memoryGuard.setRetired(SQLProcessSignal(rawValue: byte) == .retired)
                }
                continuation.resume()
            }
        }
        // The node may have had no time for it.
        try? FileManager.default.removeItem(atPath: directory)
        // An orderly exit would wait for work that DuckDB can't interrupt.
        withExtendedLifetime(server) { _exit(EXIT_SUCCESS) }
    }
}

extension SQLProcessRole: ExpressibleByArgument {}
