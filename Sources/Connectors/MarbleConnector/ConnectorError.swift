internal import MarbleEnvironment
internal import MarbleFlight

/// Why a source or sink can't continue. The message is stored in the cluster, so it never has a secret.
package struct ConnectorError: Error, CustomStringConvertible {
    package var description: String
    /// Whether starting again from the stored position may succeed.
    package var isTransient: Bool
    /// Whether the cluster has caused it, and not the other system.
    package private(set) var isOfCluster: Bool = false

    package init(_ description: String, isTransient: Bool = false) {
        (self.description, self.isTransient) = (description, isTransient)
    }

    /// Classifies any error of a source or of the cluster.
    package init(classifying error: any Error) {
        guard let failure = error as? FlightError else {
            self = error as? ConnectorError ?? ConnectorError("\(error)")
            return
        }
        // The node's message asks for a check that a source does itself, by reading its position.
        self.init(
            failure.reason == .outcomeUnknown
                ? "the cluster didn't confirm a commit, because its leader changed or was unreachable"
                : failure.message,
            isTransient: [.unavailable, .aborted, .cancelled, .deadlineExceeded].contains(
                failure.code)
                || [.positionMismatch, .transactionNotFound, .tableAltered, .overloaded, .diskFull]
                    .contains(failure.reason)
        )
        isOfCluster = true
    }
}
