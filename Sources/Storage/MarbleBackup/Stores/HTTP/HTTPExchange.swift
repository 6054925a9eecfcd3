#if Security
    import Foundation
    import NIOCore
    import NIOHTTP1
    import NIOPosix

    struct HTTPRequest: Sendable {
        var method: HTTPMethod
        /// The path and the query, percent-encoded.
        var target: String
        var headers: HTTPHeaders
        var body = ByteBuffer()
    }

    /// A completely received response.
    struct HTTPResponse: Sendable {
        var status: HTTPResponseStatus
        var headers: HTTPHeaders
        var body = ByteBuffer()
    }

    /// A request and the promise of its response.
    struct HTTPExchange: Sendable {
        var request: HTTPRequest
        var answer: EventLoopPromise<HTTPResponse>
    }

    enum HTTPFailure: Error, CustomStringConvertible {
        case closed
        case silent
        case tooLarge

        /// Why a request received no response, for messages.
        static func reason(of error: any Error) -> String {
            guard let error = error as? NIOConnectionError else { return "\(error)" }
            guard let cause = error.connectionErrors.first?.error else {
                return "the host name cannot be resolved"
            }
            return (cause as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(cause)"
        }

        var description: String {
            switch self {
            case .closed: "the connection was closed"
            case .silent: "the connection was idle for one minute"
            case .tooLarge: "the response exceeds 128 MiB; the store must support range requests"
            }
        }
    }
#endif
