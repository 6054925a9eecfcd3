/// An error from a node, or from a command that manages nodes.
public struct ServerError: Error, Sendable, CustomStringConvertible {
    public enum Code: String, Sendable {
        /// A setting is missing or unusable; the message names it and says where it may be set.
        case configuration
        /// The data directory can't be used: unreadable, unwritable, or another node's.
        case dataDirectory
        /// The endpoint can't be listened on.
        case endpoint
        /// A node can't be reached, or didn't answer in time.
        case unreachable
        /// A node answered with something that this version doesn't understand.
        case protocolViolation
        /// A process that this one started has ended or can't be started, or standard output can't be
        /// written.
        case process
        /// The node ended because of an error inside it.
        case node
    }

    public var code: Code
    /// What failed, why, and what to do.
    public var message: String
    public var cause: (any Error)?

    public init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
        self.code = code
        self.message = message
        self.cause = cause
    }

    public var description: String { message }
}
