/// Why a multi-path stream or one of its subflows has failed.
package enum MultipathError: Error, Equatable, CustomStringConvertible {
    /// The other end closed the connection in response to the handshake, or responded with another protocol.
    case notSupported
    /// The address belongs to another node.
    case wrongNode
    /// The other end no longer has the session.
    case unknownSession
    /// The other end closed the stream's connections without ending the stream.
    case connectionsClosed
    /// Nothing was received in time.
    case noResponse
    /// The other end sent something that the format doesn't allow.
    case protocolViolation(String)

    package var description: String {
        switch self {
        case .notSupported: "the address doesn't accept multi-path connections"
        case .wrongNode: "the address belongs to another node"
        case .unknownSession: "the peer has closed the connection or restarted"
        case .connectionsClosed: "the peer has closed the connection"
        case .noResponse: "no response"
        case .protocolViolation(let reason): "the peer violated the multi-path protocol: \(reason)"
        }
    }
}
