import Foundation
import MarbleEnvironment
import MarbleFlight
import MarbleSQLProcess

/// Where DuckDB's library is.
enum DuckDBLibrary {
    /// Beside this program, else where the system looks.
    static var defaultPath: String {
        #if os(macOS)
            let name = "libduckdb.dylib"
        #else
            let name = "libduckdb.so"
        #endif
        let program = Bundle.main.executablePath ?? CommandLine.arguments[0]
        let path = URL(fileURLWithPath: program).deletingLastPathComponent()
            .appendingPathComponent(name).path
        return FileManager.default.fileExists(atPath: path) ? path : name
    }

    /// The error of a library that can't be loaded, with what to do.
    static func advising(_ error: FlightError) -> FlightError {
        guard error.code == .failedPrecondition else { return error }
        var error = error
        error.message +=
            "; get libduckdb from https://duckdb.org/install (C/C++), and put libduckdb.so beside marble, or specify its path in the setting sql_library_path"
        return error
    }

    /// Whether a library loads, but its optimizer can't drive the scans.
    static func lacksScanHooks(at path: String?) -> Bool {
        let limits: SQLLimits = SQLLimits(
            memoryByteCountMax: 64 << 20, threadCount: 1, spillDirectory: nil, spillByteCountMax: 0)
        return (try? SQLDatabase(libraryPath: path ?? defaultPath, limits: limits))?.hasHooks
            == false
    }

    /// A DuckDB that reads and writes this machine's files.
    static func open() throws(FlightError) -> SQLDatabase {
        let processInfo = ProcessInfo.processInfo
        var limits = SQLLimits(
            memoryByteCountMax: Int(clamping: ProcessMemory.limitByteCount / 2),
            threadCount: processInfo.activeProcessorCount, spillDirectory: nil,
            spillByteCountMax: 0)
        limits.reachesFiles = true
        do throws(FlightError) {
            return try SQLDatabase(
                libraryPath: processInfo.environment["MARBLE_SQL_LIBRARY_PATH"] ?? defaultPath,
                limits: limits)
        } catch {
            throw advising(error)
        }
    }
}
