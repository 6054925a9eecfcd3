/// Whether a command brings changes into the cluster, or delivers them to another system.
package enum ConnectorRole: String, Sendable, CaseIterable {
    case source, sink

    /// Follows the command's name in the name of the position that stores its status.
    package var statusSuffix: String { ".\(rawValue)_status" }
}
