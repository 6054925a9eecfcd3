import MarbleArrow
import MarbleFiles
import MarbleFlight
import MarbleJSON
import MarbleSQLProcess
import NIOCore

/// Reads Arrow files, and runs DuckDB on Parquet files. DuckDB's library is loaded only when it is needed.
final class FileReaders: TypedReaders {
    private static let arrowRemedy = "check the file, or export it again"

    private var loaded: SQLFiles?

    func engine() throws -> SQLFiles {
        let files = try loaded ?? SQLFiles(DuckDBLibrary.open())
        loaded = files
        return files
    }

    func arrow(path: String, name: String) throws -> TypedBatches {
        var input = try Self.naming(name, Self.arrowRemedy) { try ArrowInput(path: path) }
        return TypedBatches(schema: input.schema) {
            try Self.naming(name, Self.arrowRemedy) { try input.next() }
        }
    }

    func query(
        _ sql: String, name: String, remedy: String, retype: (ArrowSchema) -> ArrowSchema
    ) throws -> TypedBatches {
        let engine = try engine()
        let (schema, next) = try Self.naming(name, remedy) { try engine.query(sql, retype: retype) }
        return TypedBatches(schema: schema) { try Self.naming(name, remedy, next) }
    }

    /// Runs `body`, and restates its error with the file's name in place of the descriptor's path.
    private static func naming<Result>(
        _ name: String, _ remedy: String, _ body: () throws -> Result
    ) throws -> Result {
        let descriptorPath = /\/dev\/fd\/[0-9]+/
        do {
            return try body()
        } catch let error as FileError {
            throw FileError(error.message.replacing(descriptorPath, with: name))
        } catch let error as FlightError {
            let cause = cause(error).replacing(descriptorPath, with: name)
            throw FileError("\(name) can't be read: \(cause); \(remedy)")
        }
    }

    /// DuckDB's message without its error class, and without the paragraphs that quote the statement and its settings.
    static func cause(_ error: FlightError) -> String {
        let errorClass = /^([A-Za-z ]+ Error: )+/
        let text = error.message.replacing(errorClass, with: "")
        // An error in a scan of Arrow data is a JSON object.
        let object = try? JSONValue(parsing: ByteBuffer(string: text), subject: "the error")
        let message = object?["exception_message"]?.stringValue ?? text
        let lines = message.split(separator: "\n", omittingEmptySubsequences: false)
        return lines.prefix { !$0.isEmpty }.prefix(3).joined(separator: "; ")
    }
}
