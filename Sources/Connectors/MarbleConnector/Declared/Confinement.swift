internal import Synchronization

/// How a connector differs if a node runs it. It applies to the whole process, because the callbacks of libraries need it too.
package struct Confinement: Sendable {
    package let hosts: PermittedHosts
    /// Whether `CREATE` has started the process. Otherwise, any other copy is on a node that has lost the connector, and can be evicted.
    package let isCreating: Bool
    /// The client library's settings by their names. Each attempt reads them again, so that secrets can be rotated.
    package let settings: @Sendable () throws -> [String: String]
    /// Receives the error for a server that the other system has named, and that isn't permitted.
    package let refuse: @Sendable (ConnectorError) -> Void
    /// Prepares a message for the users of SQL.
    let reword: @Sendable (String) -> String

    private static let own: Mutex<Confinement?> = Mutex(nil)

    /// Nil in a command.
    package static var current: Confinement? {
        get { own.withLock { $0 } }
        set { own.withLock { $0 = newValue } }
    }

    package init(
        hosts: PermittedHosts, isCreating: Bool,
        settings: @escaping @Sendable () throws -> [String: String],
        reword: @escaping @Sendable (String) -> String,
        refuse: @escaping @Sendable (ConnectorError) -> Void
    ) {
        (self.hosts, self.settings, self.reword, self.refuse) = (hosts, settings, reword, refuse)
        self.isCreating = isCreating
    }
}
