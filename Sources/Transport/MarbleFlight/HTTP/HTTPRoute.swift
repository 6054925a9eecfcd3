import NIOHPACK
import NIOHTTP1

/// What plain HTTP can ask a server for.
enum HTTPRoute {
    /// `POST`: an action of the service, in JSON.
    case action
    /// `POST`: an action of the service, whose body is the request's.
    case upload(HTTPUploadRoute)
    /// `GET` and `HEAD`.
    case resource(FlightHTTPResource)

    static let actionPath = "/api/flight/do_action"

    /// The value of the `Allow` header.
    var methods: String {
        switch self {
        case .action, .upload: "POST"
        case .resource: "GET, HEAD"
        }
    }

    func allows(_ method: HTTPMethod) -> Bool {
        switch self {
        case .action, .upload: method == .POST
        case .resource: method == .GET || method == .HEAD
        }
    }
}

/// The routes of a server, and the limits of requests to them.
struct HTTPRoutes: Sendable {
    private let resources: [String: FlightHTTPResource]
    private let upload: HTTPUploadRoute?
    /// The limit of a request's body, and of all results of an action together. Bytes.
    let bodyByteCountMax: Int
    /// How long a request may take to arrive, and the client to receive the answer.
    let timeout: Duration
    /// How long the next request may take to begin.
    let idleTimeout: Duration
    /// How long the first request of a connection may take to begin.
    let handshakeTimeout: Duration
    let budget: BufferBudget
    /// If there is one, it pays for bodies instead of the budget.
    let account: MemoryAccount?
    let connections: ServerConnections
    let acceptor: ServerCallAcceptor
    let metrics: FlightMetrics
    let authentication: ServerAuthentication?
    /// See ``FlightServerConfiguration/browserHosts``.
    let browserHosts: [String]?

    init(
        _ configuration: FlightServerConfiguration, acceptor: ServerCallAcceptor,
        budget: BufferBudget, connections: ServerConnections, metrics: FlightMetrics,
        authentication: ServerAuthentication?
    ) {
        resources = Dictionary(
            configuration.resources.map { ($0.path, $0) }, uniquingKeysWith: { $1 })
        bodyByteCountMax = min(
            configuration.httpBodyByteCountMax, configuration.messageByteCountMax)
        upload = configuration.upload
        timeout = configuration.httpTimeout
        idleTimeout = configuration.httpIdleTimeout
        handshakeTimeout = configuration.handshakeTimeout
        browserHosts = configuration.browserHosts
        self.acceptor = acceptor
        self.budget = budget
        account = configuration.account
        self.connections = connections
        self.metrics = metrics
        self.authentication = authentication
    }

    /// The route of a request target (RFC 9112, 3.2: origin form, or absolute form).
    /// - Throws: `notFound` that names what there is.
    func route(of target: String) throws(FlightError) -> HTTPRoute {
        let path = Self.path(of: target)
        if path == HTTPRoute.actionPath { return .action }
        if let resource = resources[path] { return .resource(resource) }
        if let upload, path.hasPrefix(upload.pathPrefix) { return .upload(upload) }
        // Scripts and styles are only for the pages that load them.
        let paths = resources.keys.filter { !$0.hasSuffix(".js") && !$0.hasSuffix(".css") }
        var known = paths.sorted().map { "GET \($0)" } + ["POST \(HTTPRoute.actionPath)"]
        if let upload { known.append("POST \(upload.pathPrefix)NAME") }
        throw FlightError(
            .notFound,
            "there is no \(path.prefix(128)) here; there are \(known.joined(separator: ", "))")
    }

    func bodyByteCountMax(of route: HTTPRoute) -> Int {
        if case .upload(let upload) = route { upload.bodyByteCountMax } else { bodyByteCountMax }
    }

    private static func path(of target: String) -> String {
        var rest = Substring(target)
        if !rest.hasPrefix("/"), let scheme = rest.firstRange(of: "://") {
            rest = rest[scheme.upperBound...].drop { $0 != "/" }
        }
        return String(rest.prefix { $0 != "?" && $0 != "#" })
    }

    /// Whether a request over HTTP/2 is plain HTTP rather than gRPC's.
    static func isPlain(_ headers: HPACKHeaders) -> Bool {
        guard let path = headers.first(name: ":path"), !path.hasPrefix("/arrow.flight.protocol.")
        else { return false }
        guard let type = headers.first(name: "content-type") else { return true }
        return !type.hasPrefix(GRPCHeader.contentType)
    }
}
