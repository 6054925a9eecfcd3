/// Where a node and its SQL process meet: two sockets in a directory that only their user can enter.
package struct SQLSockets: Sendable {
    /// What the process says once it can be called; anything else is why it can't.
    package static let readyLine = "ready"
    /// How many calls may be open on a socket. The number of statements is limited elsewhere; this must not be reached first.
    package static let callCountMax = 1 << 14

    private let directory: String

    package init(directory: String) { self.directory = directory }

    /// Where the node gives tables.
    package var node: String { directory + "/node" }
    /// Where the process takes statements.
    package var engine: String { directory + "/engine" }
}
