import ArgumentParser
import Foundation
import MarbleSQLSyntax

/// Gives `Scripts/printed_sql.py` access to the parser and the printer.
struct PrintSQLCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "print-sql",
        abstract: "Parses a JSON array of statements, and prints each change of rows, or null.",
        shouldDisplay: false)

    func run() throws {
        let (input, path) = (try FileHandle.standardInput.readToEnd() ?? Data(), SQLSearchPath())
        let printed = try JSONDecoder().decode([String].self, from: input).map { sql -> String? in
            // Plain DuckDB doesn't have the stored names of a rewritten statement.
            guard let text = try? SQLResolvedText(SQLText(sql), path: path), text.text == sql,
                case .rows(let change)? = try? StatementTree(text, path: path)
            else { return nil }
            return change.description
        }
        try FileHandle.standardOutput.write(contentsOf: JSONEncoder().encode(printed))
    }
}
