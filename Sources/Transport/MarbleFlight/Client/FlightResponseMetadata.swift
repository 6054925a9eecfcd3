import NIOConcurrencyHelpers

/// Receives the response headers and trailers of a call, even if the call fails.
///
/// ```swift
/// let response = FlightResponseMetadata()
/// let results = try await client.doAction(
///     action, options: FlightCallOptions(responseMetadata: response))
/// print(response.trailers.first("x-cost") ?? "free")
/// ```
///
/// When the calling method returns or throws, this object holds what the last attempt has received
/// so far. For a streaming call, use ``FlightReader/headers()`` and ``FlightReader/trailers()`` to
/// get metadata that arrives later. Use a separate instance for each call.
public final class FlightResponseMetadata: Sendable {
    private struct State {
        var headers = FlightMetadata()
        var trailers = FlightMetadata()
    }

    private let state = NIOLockedValueBox(State())

    /// Creates an empty instance.
    public init() {}

    /// The response headers, or empty metadata if none were received.
    public var headers: FlightMetadata { state.withLockedValue { $0.headers } }

    /// The response trailers, or empty metadata if none were received.
    public var trailers: FlightMetadata { state.withLockedValue { $0.trailers } }

    /// Replaces what an earlier attempt got.
    func set(headers: FlightMetadata?, trailers: FlightMetadata?) {
        state.withLockedValue {
            $0.headers = headers ?? FlightMetadata()
            $0.trailers = trailers ?? FlightMetadata()
        }
    }

    /// Copies what an attempt received.
    func set(_ other: FlightResponseMetadata?) {
        set(headers: other?.headers, trailers: other?.trailers)
    }
}
