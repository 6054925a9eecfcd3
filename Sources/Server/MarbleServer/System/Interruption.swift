package import MarbleConnector

/// Why a source or sink is not working, in the words that the operator reads.
package struct Interruption: Sendable {
    /// Follows the name of the source or sink.
    package let symptom: String
    package let remedy: String
    package let isCritical: Bool

    /// Nil if the state is a working one.
    ///
    /// - Parameters:
    ///   - isDeclared: whether the cluster runs it.
    ///   - risk: what happens while it is down.
    package init?(_ state: SourceState, of role: ConnectorRole, isDeclared: Bool, risk: String) {
        let subject = role.rawValue.uppercased()
        let (command, peer) =
            role == .source ? ("marble ingest", "upstream system") : ("the command", "destination")
        isCritical = state == .failed || state == .silent
        switch state {
        case .failed:
            symptom = "has failed"
            remedy =
                "fix the cause, and \(isDeclared ? "run ALTER \(subject) … RESUME" : "start \(command) again"); until then, \(risk)"
        case .silent where isDeclared:
            symptom = "has stopped reporting"
            remedy =
                "read the log of its node, which marble.connectors names, and check that node's clock; while it is down, \(risk)"
        case .paused:
            symptom = "is paused"
            remedy = "run ALTER \(subject) … RESUME, or DROP \(subject); until then, \(risk)"
        case .dropping:
            symptom = "is being dropped"
            remedy =
                "check the \(peer) and the network, or give up with DROP \(subject) … FORCE; until then, \(risk)"
        case .silent:
            symptom = "has stopped reporting"
            remedy =
                "check that \(command) is running, can reach the cluster and has a correct clock; while it is down, \(risk)"
        case .retrying where isDeclared:
            symptom = "is retrying"
            remedy =
                "fix the cause, in the \(peer), the network or the nodes' settings; the \(role) resumes automatically"
        case .retrying:
            symptom = "is retrying"
            remedy = "check the \(peer) and the network; the \(role) resumes automatically"
        case .stopped:
            symptom = "was stopped"
            remedy =
                "start \(command) again, or remove the \(role) with --remove; until then, \(risk)"
        case .copying, .following, .degraded, .rejecting, .starting: return nil
        }
    }
}
