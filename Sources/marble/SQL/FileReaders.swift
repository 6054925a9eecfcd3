import MarbleArrow
import MarbleFiles
import MarbleFlight
import MarbleSQL

/// Reads Arrow files, and runs DuckDB on Parquet files. DuckDB's library is loaded only when it is needed.
final class FileReaders: TypedReaders {
    private var loaded: SQLFiles?

    func engine() throws -> SQLFiles {
        let files = try loaded ?? SQLFiles(DuckDBLibrary.open())
        loaded = files
        return files
    }

    func arrow(path: String, name: String) throws -> TypedBatches {
        var input = try Self.naming(name) { try ArrowInput(path: path) }
        return TypedBatches(schema: input.schema) { try Self.naming(name) { try input.next() } }
    }

    func query(
        _ sql: String, name: String, retype: (ArrowSchema) -> ArrowSchema
    ) throws -> TypedBatches {
        let engine = try engine()
        let (schema, next) = try Self.naming(name) { try engine.query(sql, retype: retype) }
        return TypedBatches(schema: schema) { try Self.naming(name, next) }
    }

    /// Runs `body`, and restates its error with the file's name in place of the descriptor's path.
    private static func naming<Result>(_ name: String, _ body: () throws -> Result) throws -> Result
    {
        let descriptorPath = /\/dev\/fd\/[0-9]+/
        do {
            return try body()
        } catch let error as ArrowToolError {
            throw FileError(error.message.replacing(descriptorPath, with: name))
        } catch let error as FlightError {
            let cause = cause(error).replacing(descriptorPath, with: name)
            throw FileError("\(name) can't be read: \(cause); check the file, or export it again")
        }
    }

    /// DuckDB's message without its error class, and without the paragraphs that quote the statement and its settings.
    static func cause(_ error: FlightError) -> String {
        let lines = error.message.split(separator: "\n", omittingEmptySubsequences: false)
            .prefix { !$0.isEmpty }.prefix(3)
        return lines.joined(separator: "; ").replacing(/^([A-Za-z ]+ Error: )+/, with: "")
    }
}
