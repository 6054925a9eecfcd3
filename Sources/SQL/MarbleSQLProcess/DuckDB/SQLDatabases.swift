internal import Foundation
package import MarbleFlight
internal import Synchronization

/// The instances of DuckDB in a SQL process, each with its own memory. All but the first start on demand.
package final class SQLDatabases: Sendable {
    enum Kind: String {
        /// Has no threads of its own, because DuckDB's threads may take up to 20 ms to begin.
        case serial = "one"
        /// For statements over many rows.
        case parallel = "many"
        /// For brief statements, while others have exhausted the memory of the serial instance.
        case reserve
    }

    static let parallelThreadCount: Int = ProcessInfo.processInfo.activeProcessorCount

    let serial: SQLDatabase
    private let start: @Sendable (Kind) throws(FlightError) -> SQLDatabase
    private let others: Mutex<[Kind: SQLDatabase]> = Mutex([:])

    package init(
        libraryPath: String, memory: SQLMemoryPlan, spillDirectory: String, spillByteCountMax: Int
    ) throws(FlightError) {
        // DuckDB creates only the last folder.
        try? FileManager.default.createDirectory(
            atPath: spillDirectory, withIntermediateDirectories: true)
        start = { kind throws(FlightError) in
            var limits = SQLLimits(
                memoryByteCountMax: memory.byteCount / 4, threadCount: 1,
                spillDirectory: "\(spillDirectory)/\(kind.rawValue)",
                spillByteCountMax: spillByteCountMax / 4)
            switch kind {
            case .serial: break
            case .parallel:
                limits.memoryByteCountMax = memory.byteCount / 4 * 3 - memory.refreshByteCount
                limits.threadCount = Self.parallelThreadCount
                limits.spillByteCountMax *= 3
            case .reserve: (limits.memoryByteCountMax, limits.spillDirectory) = (48 << 20, nil)
            }
            return try SQLDatabase(libraryPath: libraryPath, limits: limits)
        }
        serial = try start(.serial)
    }

    func database(_ kind: Kind) throws -> SQLDatabase {
        if kind == .serial { return serial }
        return try others.withLock { others in
            let database = try others[kind] ?? start(kind)
            others[kind] = database
            return database
        }
    }
}
