/// Describes why a statement has no translation.
package struct DialectError: Error, Sendable, Equatable {
    /// Each kind corresponds to one of PostgreSQL's SQLSTATEs.
    package enum Kind: Sendable {
        case syntax, unsupported, undefinedFunction, undefinedColumn, invalidText, tooComplex
    }

    package let kind: Kind
    package let message: String

    init(_ kind: Kind, _ message: String) { (self.kind, self.message) = (kind, message) }

    static func unsupported(_ subject: String, _ remedy: String) -> DialectError {
        DialectError(.unsupported, "the dialect postgresql does not support \(subject); \(remedy)")
    }
}
