#if Security
    public import ArgumentParser
    public import MarbleFlight

    extension FlightRole: ExpressibleByArgument {}

    /// The arguments of the commands that make a line for an access list: the name and role in it, and the file
    /// that it is added to.
    struct AccessListLine: ParsableArguments {
        @Argument(help: "The name shown in logs and messages; must not contain spaces.")
        var name: String

        @Option(help: "The role: reader, writer, admin or peer.")
        var role: FlightRole

        @Option(name: .customLong("on"), help: AccessListLine.grantsHelp)
        var grants: [String] = []

        @Option(help: ArgumentHelp("The access list to append the entry to.", valueName: "file"))
        var file: String?

        static var grantsHelp: ArgumentHelp {
            ArgumentHelp(
                "Limit the role to these schemas and tables, each with an optional lower role, such as 'sales.*,main.prices:reader'; may be repeated.",
                valueName: "grants")
        }

        func validate() throws {
            guard !name.isEmpty, name.utf8.count <= 255, !name.contains(where: \.isWhitespace)
            else {
                throw ValidationError("the name must have 1 to 255 bytes, without spaces")
            }
        }
    }
#endif
