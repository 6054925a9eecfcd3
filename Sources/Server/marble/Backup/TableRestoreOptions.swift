import ArgumentParser

/// These arguments of `marble restore` select a table or rollup, and the running cluster that receives it.
struct TableRestoreOptions: ParsableArguments {
    @Option(
        name: .customLong("table"),
        help: ArgumentHelp(
            "Restore only this table or rollup, into the running cluster at --endpoint.",
            valueName: "name"))
    private var tables: [String] = []

    @Option(
        name: .customLong("as"),
        help: ArgumentHelp(
            "The name of the restored table or rollup (default: its name in the backup).",
            valueName: "name"))
    var newName: String?

    @Flag(help: "Replace an existing table or rollup, and discard its current rows.")
    var replace: Bool = false

    @Flag(help: "Omit the option retention, so that no restored row expires.")
    var withoutRetention: Bool = false

    @OptionGroup var cluster: ClusterAddress
    @OptionGroup var access: ClientAccess

    var table: String? { tables.first }

    func validate() throws {
        guard tables.count <= 1 else {
            throw ValidationError(
                "--table can be specified only once; run the command for each table")
        }
        let given: [String: Bool] = [
            "--as": newName != nil, "--replace": replace, "--without-retention": withoutRetention,
            "--endpoint": cluster.isSpecified, "--tls": access.tls,
            "--tls-root": access.rootPath != nil,
            "--token-file": access.tokenPath != nil,
        ]
        if tables.isEmpty, let option = given.filter(\.value).keys.min() {
            throw ValidationError("\(option) requires --table")
        }
    }
}
