import ArgumentParser

struct ArrowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "arrow",
        abstract: "Inspects and converts Arrow IPC streams and files.",
        discussion: """
            The input format, stream (.arrows) or file (.arrow, .feather), is detected from the \
            first bytes. An input may contain several concatenated streams with the same schema. \
            "-" means standard input or output.
            """,
        subcommands: [ArrowSchemaCommand.self, ArrowCatCommand.self, ArrowConvertCommand.self])
}
