internal import MarbleEnvironment

/// The settings of a node's SQL engine, DuckDB, which runs in separate processes.
public struct NodeSQL: Sendable, Equatable {
    /// The path of the `marble` executable that the process runs; `nil` disables SQL.
    public var program: String?
    /// The path of the DuckDB library; `nil` uses `libduckdb.so` next to the executable, then the system library path.
    public var libraryPath: String?
    /// The memory limit shared by all statements, in bytes. Refreshes of materialized views have up to the same amount again.
    public var memoryByteCountMax: Int
    /// The disk space that large joins and sorts may spill to, in bytes.
    public var spillByteCountMax: Int
    /// The maximum number of concurrent statements; further statements are queued.
    public var statementCountMax = 128
    /// The time after which a statement is cancelled; zero for no limit.
    public var statementTimeout = Duration.zero

    /// Nil for no limit.
    var timeout: Duration? { statementTimeout > .zero ? statementTimeout : nil }

    /// The settings without those that the SQL process doesn't need a restart for.
    var ofProcess: NodeSQL {
        var settings = self
        settings.statementTimeout = .zero
        return settings
    }

    /// Creates the default settings: a quarter of the process's memory limit, and four times that for spilling.
    public init() {
        let memory = Int(clamping: ProcessMemory.limitByteCount)
        memoryByteCountMax = max(memory / 4, 256 << 20)
        spillByteCountMax = 4 * memoryByteCountMax
    }
}
