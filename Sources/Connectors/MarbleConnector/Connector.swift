/// A source or a sink: it moves changes between the cluster and another system, and commits them together with their position.
package protocol Connector: Sendable {
    /// See `ConnectorStatus.kind`.
    var kind: String { get }
    /// Whether it was asked for a new copy, which a restart without that request would not make.
    var owesRecopy: Bool { get }

    /// Reads the stored position, and continues from there until the task is cancelled. It is called again at once if it
    /// returns, and after a pause if it throws a transient error.
    func follow(into target: ConnectorClient, progress: ConnectorProgress) async throws

    /// Removes the connector's positions, and what it has created for itself in the other system. Tables and topics remain.
    func remove(from target: ConnectorClient) async throws
}
