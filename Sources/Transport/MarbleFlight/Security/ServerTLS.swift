import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// A server's TLS: loaded when it starts, kept up to date until it stops.
final class ServerTLS: Sendable {
    private struct State {
        var context: ReloadedValue<TLSContext>?
        var polling: RepeatedTask?
        var refusals = FailedAttempts()
    }

    let configuration: FlightServerTLS
    /// Offered by ALPN besides those of HTTP.
    private let otherProtocols: [String]
    private let logger: Logger
    private let metrics: FlightMetrics
    private let state = NIOLockedValueBox(State())

    init(
        _ configuration: FlightServerTLS, otherProtocols: [String] = [], metrics: FlightMetrics,
        logger: Logger
    ) {
        self.otherProtocols = otherProtocols
        self.configuration = configuration
        self.metrics = metrics
        self.logger = logger
    }

    /// What new connections use; `nil` before ``start(on:)``.
    var context: TLSContext? { state.withLockedValue { $0.context }?.current }

    /// - Throws: ``FlightError`` that says which file can't be used.
    func start(on eventLoop: any EventLoop) async throws(FlightError) {
        let configuration = configuration
        let otherProtocols = otherProtocols
        let logger = logger
        let metrics = metrics
        let loaded: Result<ReloadedValue<TLSContext>, any Error>
        do {
            loaded = try await NIOThreadPool.singleton.runIfActive {
                Result {
                    try ReloadedValue(
                        "TLS certificate", paths: configuration.paths,
                        metricsFactory: metrics.factory, logger: logger
                    ) {
                        let (context, expiry) = try configuration.makeContext(
                            logger, otherProtocols: otherProtocols)
                        metrics.certificateLoaded(expiry: expiry)
                        return context
                    }
                }
            }
        } catch {
            loaded = .failure(error)
        }
        switch loaded {
        case .success(let context):
            let polling = context.poll(every: configuration.reloadInterval, on: eventLoop)
            state.withLockedValue {
                $0.context = context
                $0.polling = polling
            }
        case .failure(let error):
            throw error as? FlightError
                ?? FlightError(.internal, "TLS can't be set up: \(error)", cause: error)
        }
    }

    /// Describes an error of a connection, and logs it if a certificate was refused.
    func examine(_ error: any Error, _ context: ChannelHandlerContext) -> String {
        let error = CertificateRefusal.examine(error, context)
        guard let failure = TLSFailure(error) else { return "\(error)" }
        if TLSFailure.isAboutCertificate(error) {
            certificateRefused(from: context.remoteAddress, "\(failure)")
        }
        return failure.description
    }

    /// Logs that a client's certificate was refused, or missing: for each address the 1st, 2nd, 4th, 8th, … time, so that
    /// clients which try again and again don't fill the log.
    func certificateRefused(from address: SocketAddress?, _ reason: String) {
        let peer = address?.ipAddress ?? "local"
        let (count, _) = state.withLockedValue { $0.refusals.failed(peer, now: .now()) }
        guard count & (count - 1) == 0 else { return }
        logger.warning(
            "client certificate refused",
            metadata: ["peer": "\(peer)", "refusals": "\(count)", "reason": "\(reason)"])
    }

    func stop() {
        state.withLockedValue { $0.polling.take() }?.cancel()
    }
}
