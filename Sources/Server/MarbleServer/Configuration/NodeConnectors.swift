/// The settings for the sources and sinks that a node runs, each in a separate process.
public struct NodeConnectors: Sendable, Equatable {
    /// The servers to which they may connect: `host`, `host:port`, `*.domain` or `*`.
    public var hosts: [String] = []
    /// The directory with one file for each secret; `nil` if there are none.
    public var secretsDirectory: String?
    /// The memory limit of each process, in bytes.
    public var memoryByteCountMax: Int = 1 << 30

    /// Creates the default settings, which permit no server.
    public init() {}
}
