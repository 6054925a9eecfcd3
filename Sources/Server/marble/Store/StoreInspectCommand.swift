import ArgumentParser
import MarbleDB
import MarbleEnvironment
import MarbleJSON
import MarbleServer
import MarbleStore

struct StoreInspectCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Lists the tables and table files in a data directory.",
        discussion: "Shows the state of the latest snapshot. The node may be running.")

    @Argument(help: "A node's data directory.")
    var directory: String

    @Flag(help: "Print JSON instead of tables.")
    var json = false

    func run() throws {
        let stored = try StoredDatabase.reading(directory) {
            try StoredDatabase(dataDirectory: directory)
        }
        try StandardOutput.line(json ? Self.json(of: stored) : Self.text(of: stored))
    }

    private static func text(of stored: StoredDatabase) -> String {
        var tables = [["TABLE", "ROWS", "FILES", "FILE SIZE", "OVERWRITTEN OR DELETED"]]
        var files = [["FILE", "LEVEL", "ROWS", "SIZE"]]
        for table in stored.tables {
            let rowCount = table.files.reduce(0) { $0 + $1.rowCount }
            let byteCount = table.files.reduce(0) { $0 + $1.byteCount }
            let deadCount = table.files.reduce(rowCount) { $0 - $1.liveCount }
            tables.append([
                table.name, String(table.rowCount), String(table.files.count),
                byteText(byteCount), String(deadCount),
            ])
            files += table.files.map {
                [$0.name, String($0.level), String($0.rowCount), byteText($0.byteCount)]
            }
        }
        var lines = ["as of entry \(stored.index)"] + TextTable(rows: tables).lines
        if files.count > 1 { lines += [""] + TextTable(rows: files).lines }
        return lines.joined(separator: "\n")
    }

    private static func json(of stored: StoredDatabase) -> String {
        JSONWriter.line { writer in
            writer.member("index", stored.index)
            writer.member("tables", objects: stored.tables) { writer, table in
                writer.member("table", table.name)
                writer.member("rows", table.rowCount)
                writer.member("files", objects: table.files) { writer, file in
                    writer.member("file", file.name)
                    writer.member("run", file.runID)
                    writer.member("level", file.level)
                    writer.member("rows", file.rowCount)
                    writer.member("live_rows", file.liveCount)
                    writer.member("bytes", file.byteCount)
                }
            }
        }
    }
}

extension StoredDatabase {
    /// Runs what reads a data directory, and has its errors name that.
    static func reading<T>(_ directory: String, _ body: () throws -> T) throws(ServerError) -> T {
        do {
            return try body()
        } catch let error as DatabaseError {
            throw ServerError(.dataDirectory, error.message, cause: error)
        } catch {
            throw ServerError(
                .dataDirectory, "the data directory \(directory) can't be read: \(error)",
                cause: error)
        }
    }
}
