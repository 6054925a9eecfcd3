import ArgumentParser
import MarbleJSON
import MarbleServer

/// Prints what `Scripts/reference.py` writes into `docs/`; not for people.
struct ManualCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "manual", abstract: "Prints the tables of the manual as JSON.",
        shouldDisplay: false)

    func run() throws {
        let text = JSONWriter.line { writer in
            for table in ManualTable.all { writer.member(table.name, table.markdown) }
        }
        try StandardOutput.line(text)
    }
}
