internal import Foundation
package import MarbleFlight
package import MarbleSQLSyntax

extension SQLError {
    /// The error as clients receive it.
    package var status: FlightError {
        switch code {
        case .syntax: FlightError(.invalidArgument, message, reason: .syntaxError)
        case .unsupported: FlightError(.unimplemented, message)
        case .invalid: FlightError(.invalidArgument, message)
        case .tableNotFound: FlightError(.notFound, message, reason: .tableNotFound)
        case .objectNotFound: FlightError(.notFound, message, reason: .objectNotFound)
        case .permissionDenied: FlightError(.permissionDenied, message)
        }
    }
}

extension FlightError {
    package static func unsupported(_ what: String, _ remedy: String) -> FlightError {
        SQLError.unsupported(what, remedy).status
    }

    /// An error of the SQL process with its `SQLDiagnosis` as the cause, because clients must not receive it in the details.
    package var withDiagnosis: FlightError {
        guard let details else { return self }
        var error = self
        error.cause = try? JSONDecoder().decode(SQLDiagnosis.self, from: Data(details))
        error.details = nil
        return error
    }

    static func syntax(_ message: String) -> FlightError { SQLError(.syntax, message).status }
}

/// Calls the syntax module, and throws its error as clients receive it.
package func parsing<Result>(_ body: () throws(SQLError) -> Result) throws(FlightError) -> Result {
    do throws(SQLError) { return try body() } catch { throw error.status }
}

extension FlightError {
    /// The same error, with the remedies if DuckDB has run out of memory.
    var namingMemorySettings: FlightError {
        guard reason == .outOfMemory else { return self }
        var error = self
        error.message +=
            "; all statements of a node share its sql_memory_bytes and sql_spill_bytes: run smaller or fewer concurrent statements, or raise these settings"
        return error
    }
}
