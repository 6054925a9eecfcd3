import Logging
import NIOConcurrencyHelpers
package import NIOCore

/// A server's authentication: asks the authenticator, and counts, logs and slows down what fails.
package final class ServerAuthentication: Sendable {
    /// How many failures are delayed at a time, at most; further ones are answered at once.
    private static let delayedMax = 1024

    private struct State {
        var attempts = FailedAttempts()
        var delayedCount = 0
    }

    package let authenticator: any FlightAuthenticator
    private let counters: NIOLockedValueBox<FlightServerCounters>
    private let metrics: FlightMetrics
    private let logger: Logger
    private let state = NIOLockedValueBox(State())

    init(
        _ authenticator: any FlightAuthenticator,
        counters: NIOLockedValueBox<FlightServerCounters>, metrics: FlightMetrics, logger: Logger
    ) {
        self.authenticator = authenticator
        self.counters = counters
        self.metrics = metrics
        self.logger = logger
    }

    /// Authenticates the credentials. The answer to wrong ones is delayed.
    func authenticate(
        _ credentials: FlightCredentials, from address: SocketAddress?
    ) async -> Result<FlightIdentity, FlightError> {
        do throws(FlightError) {
            return .success(try await authenticator.authenticate(credentials))
        } catch {
            await failed(error, kind: credentials.isEmpty ? nil : "\(credentials)", from: address)
            return .failure(error)
        }
    }

    /// Counts and logs a failure, and returns when the client may be told.
    /// - Parameter kind: The kind of credentials, for the log; nil if there were none.
    package func failed(_ error: FlightError, kind: String?, from address: SocketAddress?) async {
        // Any other code is a failure of the authenticator itself.
        if error.code == .unauthenticated || error.code == .permissionDenied {
            counters.withLockedValue { $0.authenticationsFailed += 1 }
            metrics.authenticationFailed()
        }
        // A call without credentials is no attempt to guess them.
        if let kind, error.code == .unauthenticated { await slowDown(kind, address, error) }
    }

    private func slowDown(
        _ credentials: String, _ address: SocketAddress?, _ error: FlightError
    ) async {
        let name = address?.ipAddress ?? "local"
        let (count, delay, mayWait) = state.withLockedValue { state in
            let (count, delay) = state.attempts.failed(name, now: .now())
            let mayWait = state.delayedCount < Self.delayedMax
            if mayWait { state.delayedCount += 1 }
            return (count, delay, mayWait)
        }
        // The 1st, 2nd, 4th, 8th, … failure, so that guessing doesn't fill the log.
        if count & (count - 1) == 0 {
            logger.notice(
                "authentication failed",
                metadata: [
                    "peer": "\(name)", "credentials": "\(credentials)", "failures": "\(count)",
                    "reason": "\(error.message)",
                ])
        }
        guard mayWait else { return }
        try? await Task.sleep(for: .nanoseconds(delay.nanoseconds))
        state.withLockedValue { $0.delayedCount -= 1 }
    }
}
