// What stands in for TLS in a build with the trait `Plaintext`: loading a context fails, so no
// connection ever has TLS, and none that was meant to have it is opened without.

#if !Security
    import Logging
    import NIOCore

    struct TLSContext: Sendable {
        static let refusal = FlightError(.failedPrecondition, PlaintextBuild.refusal(of: "TLS"))

        private init() {}

        func addServer(
            to pipeline: ChannelPipeline.SynchronousOperations, before handler: any ChannelHandler
        ) throws {}

        func addClient(to pipeline: ChannelPipeline.SynchronousOperations, serverName: String?)
            throws
        {}

        static func encrypts(_ pipeline: ChannelPipeline.SynchronousOperations) -> Bool { false }

        static func peerCertificate(in pipeline: ChannelPipeline.SynchronousOperations) -> [UInt8]?
        { nil }
    }

    extension FlightServerTLS {
        var paths: [String] { [] }

        func makeContext(_ logger: Logger, otherProtocols: [String]) throws(FlightError) -> (
            context: TLSContext, expiry: Int
        ) {
            throw TLSContext.refusal
        }
    }

    extension FlightClientTLS {
        var paths: [String] { [] }

        func makeContext(_ logger: Logger) throws(FlightError) -> TLSContext {
            throw TLSContext.refusal
        }
    }

    struct CertificateRefusal: Error {
        static func examine(_ error: any Error, _ context: ChannelHandlerContext) -> any Error {
            error
        }
    }

    struct TLSFailure: CustomStringConvertible {
        let description: String

        init?(_ error: any Error) { return nil }

        static func isMismatch(_ error: any Error) -> Bool { false }

        static func isRaisedByTLS(_ error: any Error) -> Bool { false }

        static func isAboutCertificate(_ error: any Error) -> Bool { false }
    }
#endif
