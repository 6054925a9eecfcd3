internal import MarbleEnvironment

/// How a node runs SQL: in a process of its own, by DuckDB.
public struct NodeSQL: Sendable, Equatable {
    /// The program `marble`, which the process runs; nil for a node that has no SQL.
    public var program: String?
    /// DuckDB's library; nil: `libduckdb.so` beside the program, else the system's.
    public var libraryPath: String?
    /// Memory for all statements together, in bytes.
    public var memoryByteCountMax: Int
    /// How much of larger joins and sorts may lie on the disk, in bytes.
    public var spillByteCountMax: Int
    /// How many statements run at a time; others wait.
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

    /// A quarter of the memory that the process may use, and four times as much on the disk.
    public init() {
        let memory = Int(clamping: ProcessMemory.limitByteCount)
        memoryByteCountMax = max(memory / 4, 256 << 20)
        spillByteCountMax = 4 * memoryByteCountMax
    }
}
