package import MarbleConnector

/// Why a source or sink is not working, in the words that the operator reads.
package struct Interruption: Sendable {
    /// Follows the name of the source or sink.
    package let symptom: String
    package let remedy: String
    package let isCritical: Bool

    /// Nil if the state is a working one.
    ///
    /// - Parameter risk: what happens while the command is down.
    package init?(_ state: SourceState, of role: ConnectorRole, risk: String) {
        let (command, peer) =
            role == .source ? ("marble ingest", "upstream system") : ("the command", "destination")
        isCritical = state == .failed || state == .silent
        switch state {
        case .failed:
            symptom = "has failed"
            remedy = "fix the cause, and start \(command) again; until then, \(risk)"
        case .silent:
            symptom = "has stopped reporting"
            remedy =
                "check that \(command) is running, can reach the cluster and has a correct clock; while it is down, \(risk)"
        case .retrying:
            symptom = "is retrying"
            remedy = "check the \(peer) and the network; the \(role) resumes automatically"
        case .stopped:
            symptom = "was stopped"
            remedy =
                "start \(command) again, or remove the \(role) with --remove; until then, \(risk)"
        case .copying, .following, .degraded, .rejecting: return nil
        }
    }
}
