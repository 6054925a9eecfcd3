/// Replaces the flags of a command in a message with the statements and options of a declared source or sink.
package struct StatementWording: Sendable {
    private var replacements: [(flag: String, text: String)]

    /// - Parameter isNew: whether the message is the error of `CREATE`, after which there is nothing to alter.
    package init(name: String, system: String, isSource: Bool, isNew: Bool) {
        let subject = "\(isSource ? "SOURCE" : "SINK") \(name)"
        let recopy = isNew ? "the option recopy = true" : "ALTER \(subject) RECOPY"
        replacements = [
            ("retire that source with --remove", "drop that source"),
            ("remove that sink with --remove", "drop that sink"),
            ("remove the sink with --remove", "drop the sink"),
            ("start over with --remove", "drop the source and create it again"),
            (
                "change them with --recopy",
                isNew ? "add \(recopy)" : "pause it, change them, and use \(recopy)"
            ),
            ("run the command with --", "use --"), ("run the command once with --", "use --"),
            ("run the source once with --", "use --"),
            ("running the command once with --", "setting --"), ("--recopy", recopy),
            ("--remove", "DROP \(subject)"),
            ("--name", "name"), ("another command", "another process"), ("--table", "table"),
            ("PGPASSWORD or PGPASSFILE", "the option password"),
        ]
        replacements += ConnectorSpecification(system: system, isSource: isSource).options.map {
            ($0.flag, $0.name)
        }
        .sorted { $0.0.count > $1.0.count }
    }

    package func applied(to message: String) -> String {
        replacements.reduce(message.replacing(/(--[a-z\-]+) <[a-z\-]+>/) { $0.1 }) {
            $0.replacing($1.flag, with: $1.text)
        }
    }
}
