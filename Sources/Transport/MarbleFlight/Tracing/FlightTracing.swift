import NIOCore
import NIOHPACK
import Tracing

/// Makes spans of calls for the program's tracer, and carries their context across in the calls' headers (of
/// a W3C tracer: `traceparent` and `tracestate`).
struct FlightTracing: Sendable {
    private let instrument: any Instrument
    private let tracer: any Tracer

    /// - Returns: `nil` where the program has no tracer: calls then cost nothing here.
    init?() {
        let instrument = InstrumentationSystem.instrument
        guard !(instrument is NoOpInstrument), !(instrument is NoOpTracer) else { return nil }
        self.instrument = instrument
        tracer = InstrumentationSystem.tracer
    }

    /// Starts the span of a call that this side makes, as a child of the span of the task that makes it.
    func startCall(
        _ method: FlightMethod, to host: String, _ port: Int?, _ headers: inout HPACKHeaders
    ) -> any Span {
        let span = tracer.startSpan(method.fullName, ofKind: .client)
        describe(span, method.fullName)
        span.attributes["server.address"] = host
        span.attributes["server.port"] = port.map { Int64($0) }
        instrument.inject(span.context, into: &headers, using: HeaderInjector())
        return span
    }

    /// Starts the span of a call that has come in, as a child of the one that its headers name.
    /// - Parameter fullName: service and method, with a slash between them.
    func startCall(
        _ fullName: String, from peer: SocketAddress?, _ headers: HPACKHeaders
    ) -> any Span {
        var context = ServiceContext.topLevel
        instrument.extract(headers, into: &context, using: HeaderExtractor())
        let span = tracer.startSpan(fullName, context: context, ofKind: .server)
        describe(span, fullName)
        if let (host, port) = headers.authority {
            span.attributes["server.address"] = host
            span.attributes["server.port"] = port.map { Int64($0) }
        }
        span.attributes["client.address"] = peer?.host
        span.attributes["client.port"] = peer?.port.map { Int64($0) }
        span.describe(peer: peer)
        return span
    }

    /// OpenTelemetry, "Semantic conventions for gRPC" 1.37: later versions rename some attributes, and ask
    /// existing users to keep the old names.
    private func describe(_ span: any Span, _ fullName: String) {
        let names = fullName.split(separator: "/").map(String.init)
        span.attributes["rpc.system"] = "grpc"
        span.attributes["rpc.service"] = names.first
        span.attributes["rpc.method"] = names.last
    }

    private struct HeaderInjector: Injector {
        func inject(_ value: String, forKey key: String, into headers: inout HPACKHeaders) {
            headers.replaceOrAdd(name: key.lowercased(), value: value)
        }
    }

    private struct HeaderExtractor: Extractor {
        func extract(key: String, from headers: HPACKHeaders) -> String? {
            let values = headers[key]
            // Lists that are split over headers, as tracestate may be, are one (RFC 9110, 5.3).
            return values.isEmpty ? nil : values.joined(separator: ",")
        }
    }
}

extension FlightMethod {
    /// Service and method, with a slash between them.
    var fullName: String { String(path.dropFirst()) }
}

extension Span {
    /// Says who is at the other end of the connection.
    func describe(peer: SocketAddress?) {
        guard let peer else { return }
        attributes["network.peer.address"] = peer.host
        attributes["network.peer.port"] = peer.port.map { Int64($0) }
        switch peer {
        case .v4: attributes["network.type"] = "ipv4"
        case .v6: attributes["network.type"] = "ipv6"
        case .unixDomainSocket: break
        }
        attributes["network.transport"] = peer.port == nil ? "unix" : "tcp"
    }

    /// Ends a call's span with its status.
    func end(_ error: FlightError?, _ role: FlightStream.Role) {
        attributes["rpc.grpc.status_code"] = Int64((error?.code ?? .ok).rawValue)
        if let error, role == .client || error.code.isServersFault {
            attributes["error.type"] = error.code.description
            recordError(error)
            setStatus(SpanStatus(code: .error, message: error.message))
        }
        end()
    }
}

extension FlightStatusCode {
    /// Whether a server's span is marked as an error: not if the caller caused it. Source: OpenTelemetry,
    /// "Semantic conventions for gRPC".
    fileprivate var isServersFault: Bool {
        switch self {
        case .unknown, .deadlineExceeded, .unimplemented, .internal, .unavailable, .dataLoss: true
        default: false
        }
    }
}

extension SocketAddress {
    /// The address without the port; clients of a Unix domain socket have none.
    fileprivate var host: String? {
        guard let host = ipAddress ?? pathname, !host.isEmpty else { return nil }
        return host
    }
}

extension HPACKHeaders {
    /// The server as the client calls it.
    fileprivate var authority: (host: String, port: Int?)? {
        guard let text = first(name: ":authority") ?? first(name: "host"), !text.isEmpty else {
            return nil
        }
        let end = text.lastIndex(of: ":")
        guard let end, let port = Int(text[text.index(after: end)...]) else {
            return (text.withoutBrackets, nil)
        }
        return (String(text[..<end]).withoutBrackets, port)
    }
}

extension String {
    /// An IPv6 address without the brackets of a URI.
    fileprivate var withoutBrackets: String {
        hasPrefix("[") && hasSuffix("]") ? String(dropFirst().dropLast()) : self
    }
}
