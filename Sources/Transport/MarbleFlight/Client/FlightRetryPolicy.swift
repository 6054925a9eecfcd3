/// The policy by which a ``FlightClient`` automatically retries calls.
///
/// A call that the server definitely hasn't processed (it refused the stream, or sent GOAWAY first)
/// is retried regardless of its method. A call that may have been processed is retried only if its
/// method is read-only: `GetFlightInfo`, `GetSchema`, `PollFlightInfo`, `ListFlights`,
/// `ListActions`. A call is never retried once its response has started to arrive, or if the server
/// is unreachable; see ``FlightCallOptions/waitsForReady``.
///
/// Source: gRPC, proposal A6 (client retries).
public struct FlightRetryPolicy: Sendable, Hashable {
    /// The maximum number of attempts, including the first. A value of 1 disables retries.
    public var attemptsMax: Int
    /// The backoff between attempts. The server's `grpc-retry-pushback-ms` takes precedence.
    public var backoff: FlightBackoff
    /// The status codes for which a read-only call is retried.
    public var codes: Set<FlightStatusCode>

    /// Creates a policy.
    public init(
        attemptsMax: Int = 3,
        backoff: FlightBackoff = FlightBackoff(
            pauseMin: .milliseconds(50), pauseMax: .seconds(1), multiplier: 2),
        codes: Set<FlightStatusCode> = [.unavailable]
    ) {
        self.attemptsMax = attemptsMax
        self.backoff = backoff
        self.codes = codes
    }

    /// A policy that never retries.
    public static let never = FlightRetryPolicy(attemptsMax: 1)
}

/// The policy for hedging a read-only call: starting another attempt before the first completes, so
/// that one slow connection or server doesn't add latency. The first successful response is
/// returned and the other attempts are cancelled.
///
/// Hedging applies only to calls with a single response and to `ListActions`. Source: gRPC,
/// proposal A6 (hedging).
public struct FlightHedgingPolicy: Sendable, Hashable {
    /// How long to wait for a response before starting the next attempt.
    public var delay: Duration
    /// The maximum number of attempts, including the first.
    public var attemptsMax: Int

    /// Creates a policy.
    public init(delay: Duration, attemptsMax: Int = 2) {
        self.delay = delay
        self.attemptsMax = attemptsMax
    }
}

/// Suspends retries while too many calls fail, so that clients don't overload a struggling server.
///
/// Each client has a token bucket. A retryable failure costs one token, and a success returns a
/// fraction of a token. Retries stop while the bucket is at most half full. Source: gRPC, proposal
/// A6 (throttling).
public struct FlightRetryThrottle: Sendable, Hashable {
    /// The initial and maximum number of tokens.
    public var tokensMax: Double
    /// The number of tokens that each successful call returns.
    public var tokenRatio: Double

    /// Creates a throttle.
    public init(tokensMax: Double = 10, tokenRatio: Double = 0.1) {
        self.tokensMax = tokensMax
        self.tokenRatio = tokenRatio
    }
}
