/// What an examination of a node or a cluster has found.
struct Finding: Sendable {
    enum Severity: String, Sendable {
        case good
        /// Works, but needs attention.
        case warning
        /// Doesn't work, or soon won't.
        case problem
    }

    var severity: Severity
    /// The part that it is about: `disk`, `node 2`.
    var subject: String
    var text: String
    /// What to do; nil where there is nothing to do.
    var remedy: String?

    static func good(_ subject: String, _ text: String) -> Finding {
        Finding(severity: .good, subject: subject, text: text)
    }

    static func warning(_ subject: String, _ text: String, _ remedy: String?) -> Finding {
        Finding(severity: .warning, subject: subject, text: text, remedy: remedy)
    }

    static func problem(_ subject: String, _ text: String, _ remedy: String?) -> Finding {
        Finding(severity: .problem, subject: subject, text: text, remedy: remedy)
    }
}
