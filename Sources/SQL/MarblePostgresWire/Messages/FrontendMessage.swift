internal import MarblePostgresValues
internal import NIOCore

/// A message from a client that has logged in.
enum FrontendMessage: Sendable {
    enum Target: Sendable {
        case statement(String), portal(String)
    }

    struct Bind: Sendable {
        let portal: String
        let statement: String
        let parameters: [ParameterValue]
        /// Empty if all columns are text. A single format applies to all columns.
        let resultFormats: [ValueFormat]
    }

    case query(String)
    /// A parameter's type is 0 or missing if the server is to infer it.
    case parse(name: String, sql: String, parameterTypes: [UInt32])
    case bind(Bind)
    case describe(Target)
    case execute(portal: String, rowCountMax: Int?)
    case close(Target)
    case flush, sync
    case copyData(ByteBuffer), copyDone, copyFail(String)
    /// Data of a `COPY` that the node had no memory for.
    case copyRefused(WireError)
    /// A whole message with invalid or unsupported content, after which the connection can continue.
    ///
    /// `isExtended` is false for a query or function call, whose sender waits for `ReadyForQuery` without a `Sync`.
    case invalid(WireError, isExtended: Bool)
}
