#if Security
    import Foundation
    import NIOCore
    import NIOHTTP1
    import NIOPosix

    /// A request as it goes out.
    struct HTTPRequest: Sendable {
        var method: HTTPMethod
        /// The path and the query, percent-encoded.
        var target: String
        var headers: HTTPHeaders
        var body = ByteBuffer()
    }

    /// An answer, of which all bytes have come.
    struct HTTPResponse: Sendable {
        var status: HTTPResponseStatus
        var headers: HTTPHeaders
        var body = ByteBuffer()
    }

    /// A request on its way through a connection, with the promise of its answer.
    struct HTTPExchange: Sendable {
        var request: HTTPRequest
        var answer: EventLoopPromise<HTTPResponse>
    }

    enum HTTPFailure: Error, CustomStringConvertible {
        case closed
        case silent
        case tooLarge

        /// What has kept a request from being answered, for people.
        static func reason(of error: any Error) -> String {
            guard let error = error as? NIOConnectionError else { return "\(error)" }
            guard let cause = error.connectionErrors.first?.error else {
                return "there is no address of that name"
            }
            return (cause as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(cause)"
        }

        var description: String {
            switch self {
            case .closed: "the connection was closed"
            case .silent: "nothing came for a minute"
            case .tooLarge: "the answer is larger than what was asked for"
            }
        }
    }
#endif
