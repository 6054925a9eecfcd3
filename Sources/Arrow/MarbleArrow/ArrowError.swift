/// An error that occurred while building, reading or writing Arrow data.
///
/// The message identifies the affected column, buffer or field, and suggests a remedy.
public struct ArrowError: Error, Sendable, CustomStringConvertible {
    /// The categories of error that callers can distinguish.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Code: String, Sendable, Hashable {
        /// The data violates the Arrow specification: it is corrupt, truncated or malicious.
        case malformed
        /// The data is valid Arrow, but the operation does not support one of its types, such as a
        /// union with nulls of its own.
        case unsupportedType
        /// The data is valid Arrow, but uses a feature that is not supported (tensors, …).
        case unsupportedFeature
        /// An argument is invalid, such as columns of unequal length.
        case invalidArgument
        /// A file can't be opened or read.
        case inputOutput
        /// The data exceeds a size limit.
        case limitExceeded
    }

    /// The kind of failure.
    public let code: Code
    /// A description of the failure, its location and the remedy.
    public let message: String
    /// The underlying error, if any.
    public let cause: (any Error)?

    /// How a value doesn't fit its column.
    package enum Violation: Sendable { case null, value }

    /// Nil for an error that isn't about a single value.
    package private(set) var violation: Violation?

    init(_ code: Code, _ message: String, violation: Violation) {
        self.init(code, message)
        self.violation = violation
    }

    /// Creates an error.
    public init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
        self.code = code
        self.message = message
        self.cause = cause
    }

    public var description: String {
        guard let cause else { return "\(code.rawValue): \(message)" }
        return "\(code.rawValue): \(message) (caused by: \(cause))"
    }
}
