/// Replaces the flags of a command in a message with the statements and options of a declared source or sink.
package struct StatementWording: Sendable {
    private var replacements: [(flag: String, text: String)]

    /// - Parameter isNew: whether the message is the error of `CREATE`, after which there is nothing to alter.
    package init(name: String, system: String, isSource: Bool, isNew: Bool) {
        let subject = "\(isSource ? "SOURCE" : "SINK") \(name)"
        let recopy = isNew ? "the option recopy = true" : "ALTER \(subject) RECOPY"
        replacements = [
            ("run the command with --recopy", "use \(recopy)"), ("--recopy", recopy),
            ("--remove", "DROP \(subject)"), ("--name", "name"), ("--table", "the table"),
            ("start marble ingest again", "run ALTER \(subject) RESUME"),
            ("start the command again", "run ALTER \(subject) RESUME"),
            ("PGPASSWORD or PGPASSFILE", "the option password"),
        ]
        replacements += ConnectorSpecification(system: system, isSource: isSource).options.map {
            ($0.flag, $0.name)
        }
        .sorted { $0.0.count > $1.0.count }
    }

    package func applied(to message: String) -> String {
        replacements.reduce(message) { $0.replacing($1.flag, with: $1.text) }
    }
}
