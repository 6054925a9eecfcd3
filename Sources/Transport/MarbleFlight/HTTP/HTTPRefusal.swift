import NIOCore
import NIOHTTP1

/// Why a request isn't accepted, as an answer.
struct HTTPRefusal: Error {
    var answer: HTTPAnswer

    /// - Returns: the route of a request whose head is acceptable.
    static func check(
        _ head: HTTPRequestHead, _ routes: HTTPRoutes, isHTTP2: Bool
    ) throws(HTTPRefusal) -> HTTPRoute {
        if !isHTTP2, head.version == .http1_1, head.headers["host"].count != 1 {
            let error = FlightError(.invalidArgument, "an HTTP/1.1 request needs one Host header")
            throw HTTPRefusal(answer: HTTPAnswer(error))
        }
        if let hosts = routes.browserHosts { try checkHost(head, allowing: hosts) }
        let route: HTTPRoute
        do {
            route = try routes.route(of: head.uri)
        } catch {
            throw HTTPRefusal(answer: HTTPAnswer(error))
        }
        guard route.allows(head.method) else {
            let error = FlightError(
                .unimplemented, "\(head.uri.prefix(128)) accepts only \(route.methods)")
            var answer = HTTPAnswer(error, status: .methodNotAllowed)
            answer.headers.add(name: "allow", value: route.methods)
            throw HTTPRefusal(answer: answer)
        }
        try checkOrigin(head)
        if let length = head.headers.first(name: "content-length").flatMap({ Int($0) }),
            length > routes.bodyByteCountMax(of: route)
        {
            throw tooLarge(routes.bodyByteCountMax(of: route))
        }
        if case .upload = route { return route }
        if let encoding = head.headers.first(name: "content-encoding"), encoding != "identity" {
            let error = FlightError(
                .unimplemented,
                "content-encoding \(encoding) is not supported; send the body uncompressed")
            throw HTTPRefusal(answer: HTTPAnswer(error, status: .unsupportedMediaType))
        }
        return route
    }

    /// A web page that a person happens to visit mustn't reach the databases of their network through the
    /// browser. Browsers say which page a request is from.
    private static func checkOrigin(_ head: HTTPRequestHead) throws(HTTPRefusal) {
        guard head.method == .POST, let origin = head.headers.first(name: "origin") else { return }
        let host = head.headers.first(name: "host") ?? ""
        guard origin != "http://\(host)", origin != "https://\(host)" else { return }
        let error = FlightError(
            .permissionDenied, "cross-origin requests (from \(origin)) are not allowed")
        throw HTTPRefusal(answer: HTTPAnswer(error))
    }

    /// With DNS rebinding, a foreign page has the same origin as the server, but `Host` still carries the page's name.
    private static func checkHost(
        _ head: HTTPRequestHead, allowing hosts: [String]
    ) throws(HTTPRefusal) {
        // Browsers send `Origin` with every POST. A GET over plain HTTP shows only in the user agent.
        let isBrowser =
            head.headers.contains(name: "origin") || head.headers.contains(name: "sec-fetch-site")
            || head.headers.first(name: "user-agent")?.hasPrefix("Mozilla/") == true
        guard isBrowser else { return }
        func canonical(_ name: some StringProtocol) -> String {
            (name.last == "." ? String(name.dropLast()) : String(name)).lowercased()
        }
        let authority = head.headers.first(name: "host") ?? ""
        let host = canonical(
            authority.hasPrefix("[")
                ? authority.dropFirst().prefix { $0 != "]" } : authority.prefix { $0 != ":" })
        let isAllowed =
            host == "localhost" || host.hasSuffix(".localhost")
            || (try? SocketAddress(ipAddress: host, port: 0)) != nil
            || hosts.contains { canonical($0) == host }
        if isAllowed { return }
        let error = FlightError(
            .permissionDenied,
            "browser requests for the host \(host.prefix(255)) are refused, to prevent DNS rebinding; use the server's IP address, or add the name to its allowed hosts"
        )
        throw HTTPRefusal(answer: HTTPAnswer(error))
    }

    static func tooLarge(_ byteCountMax: Int) -> HTTPRefusal {
        let error = FlightError(
            .resourceExhausted,
            "the request's body has more than \(byteCountMax) bytes, which is the limit over plain"
                + " HTTP; split it, or send it with an Arrow Flight client")
        return HTTPRefusal(answer: HTTPAnswer(error, status: .payloadTooLarge))
    }

    static func unreadable(_ error: HTTPParserError) -> HTTPRefusal {
        guard error == .headerOverflow else {
            let error = FlightError(
                .invalidArgument, "this isn't an HTTP request: \(error)", cause: error)
            return HTTPRefusal(answer: HTTPAnswer(error))
        }
        let error = FlightError(
            .resourceExhausted,
            "the request's headers exceed the limit; send fewer or shorter headers",
            cause: error)
        return HTTPRefusal(answer: HTTPAnswer(error, status: .requestHeaderFieldsTooLarge))
    }
}
