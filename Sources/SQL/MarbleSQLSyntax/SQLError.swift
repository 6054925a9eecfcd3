/// Why a statement can't be parsed, or its names can't be resolved.
package struct SQLError: Error {
    package enum Code: Sendable {
        case syntax, unsupported, invalid, tableNotFound, objectNotFound, permissionDenied
    }

    package let code: Code
    package let message: String

    package init(_ code: Code, _ message: String) { (self.code, self.message) = (code, message) }

    /// Refuses a statement or clause by its name.
    package static func unsupported(_ what: String, _ remedy: String) -> SQLError {
        SQLError(.unsupported, "\(what) isn't supported; \(remedy)")
    }

    static func syntax(_ message: String) -> SQLError { SQLError(.syntax, message) }
}
