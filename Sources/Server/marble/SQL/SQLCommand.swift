import ArgumentParser
import Foundation
import MarbleFlight
import MarbleSQLProcess
internal import MarbleSQLSyntax
import MarbleServer

/// Runs statements at a cluster: one, a file of them, or what a person types.
struct SQLCommand: AsyncParsableCommand {
    enum Format: String, ExpressibleByArgument, CaseIterable { case table, csv, json, arrow }

    static let configuration = CommandConfiguration(
        commandName: "sql",
        abstract: "Runs SQL statements or an interactive SQL shell.",
        discussion: """
            Without a statement or a file, reads semicolon-terminated statements from standard \
            input. In a terminal, \\d lists the tables, \\d NAME lists a table's columns, \\q \
            quits, and Ctrl-C cancels the running statement. If libedit is installed, line \
            editing, history and name completion are available.
            """)

    @Argument(help: "The SQL statement to run.")
    var statement: String?

    @OptionGroup var cluster: ClusterAddress

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("Run the statements in this file.", valueName: "file"))
    var file: String?

    @Option(
        help:
            "The output format: a table, CSV, one JSON object per line, or an Arrow stream."
    )
    var format = Format.table

    @Flag(help: "Put an apostrophe before CSV cells that a spreadsheet would run as formulas.")
    var guardFormulas: Bool = false

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func validate() throws {
        guard !guardFormulas || format == .csv else {
            throw ValidationError("--guard-formulas requires --format csv")
        }
        guard statement == nil || file == nil else {
            throw ValidationError("a statement and --file can't be used together")
        }
    }

    func run() async throws {
        // Without cookies, a new connection would silently continue in UTC and in the schema main.
        try await access.call(cluster, middleware: [FlightCookies().middleware]) { client in
            let session = SQLSession(client, format: format, guardsFormulas: guardFormulas)
            do {
                if let statement {
                    let statements = SQLScript(statement).statements
                    // What is wrong with a text without any, the node says.
                    for statement in statements.isEmpty ? [statement] : statements {
                        try await session.run(statement)
                    }
                } else if let file {
                    guard let text = try? String(contentsOfFile: file, encoding: .utf8) else {
                        throw ServerError(.process, "\(file) can't be read as UTF-8")
                    }
                    for statement in SQLScript(text).statements { try await session.run(statement) }
                } else {
                    try await runInput(session)
                }
            } catch {
                if let note = await session.end() { StandardOutput.error(note) }
                throw error
            }
            // A script that changed nothing has failed.
            if let note = await session.end() { throw ServerError(.process, note) }
        }
    }

    private func runInput(_ session: SQLSession) async throws {
        guard isatty(STDIN_FILENO) == 0 else { return try await session.runTerminal() }
        var text = ""
        while let line = readLine(strippingNewline: false) {
            text += line
            let script = SQLScript(text)
            guard script.isComplete else { continue }
            text = ""
            for statement in script.statements { try await session.run(statement) }
        }
        for statement in SQLScript(text).statements { try await session.run(statement) }
    }
}
