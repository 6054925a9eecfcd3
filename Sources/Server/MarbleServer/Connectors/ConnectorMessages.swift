package import MarbleDB

/// The line of JSON that a connector's process reads from its standard input. The process stops when that input ends.
package struct ConnectorOrder: Codable, Sendable {
    package var connector: ConnectorDefinition
    /// The current name of the connector's table.
    package var table: String?
    package var hosts: [String]
    package var secretsDirectory: String?
    package var memoryByteCountMax: Int
    /// The node's socket for this process. Without one, the process only looks for an obstacle.
    package var socketPath: String?
}

/// A line of JSON on the standard output of a connector's process.
package enum ConnectorOutput: Codable, Sendable {
    case event(ConnectorDefinition.Event)
    /// Why this node can't run the connector, although another one may. The process then ends.
    case obstacle(String)
    case log(String)
    /// It arrives every second.
    case heartbeat
}
