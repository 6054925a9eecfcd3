internal import MarbleFlight
internal import MarbleSQLService

/// The state that a client relies on, as it returns it with each call. A node that lacks this state then refuses the client's
/// statements, instead of running them on other tables or outside their transaction.
///
/// A mark travels in a cookie, or as an `AuthorizationMark` for ADBC's driver without cookies. It grants no permissions.
struct SessionMark: Sendable, Equatable {
    /// Whether the session has temporary objects or a default schema.
    var hasNames: Bool = false
    /// Whether it has a time zone or `wait_for_views`. The part `zone` stands for both.
    var hasSettings: Bool = false
    /// Whether a client with cookies has been notified that those are gone, so that it may set them up again.
    var isLossReported: Bool = false
    /// The transaction that `BEGIN` has opened, unless the session's cookie names it.
    var transaction: String?
    /// The transaction of ADBC's driver, once it may have a statement that changes rows.
    var driverTransaction: String?
    /// Identifies ADBC's driver without cookies across its connections.
    var clientID: String?
    /// The last transactions that the client has ended on a node that didn't have them. Their own nodes may still have them open.
    private(set) var abandoned: [String] = []

    private static let abandonedCountMax: Int = 4
    private static let cookieName: String = "marble_state"

    /// Whether the client relies on a `NameSession`.
    var needsSession: Bool { hasNames || hasSettings }

    /// The mark of a client without state.
    init() {}

    /// The mark of a request. Parts that a later release may add are ignored.
    init(_ metadata: FlightMetadata) {
        let text: Substring? =
            metadata.cookies(named: Self.cookieName).first ?? AuthorizationMark.text(in: metadata)
        for part in text?.split(separator: ".") ?? [] {
            if part == "names" { hasNames = true }
            if part == "zone" { hasSettings = true }
            if part == "reported" { isLossReported = true }
            if let name = Self.name(in: part, after: "begun-") { transaction = name }
            if let name = Self.name(in: part, after: "driver-") { driverTransaction = name }
            if let name = Self.name(in: part, after: "client-") { clientID = name }
            if let name = Self.name(in: part, after: "abandoned-") { abandon(name) }
        }
    }

    mutating func abandon(_ transaction: String) {
        guard !abandoned.contains(transaction) else { return }
        abandoned = abandoned.suffix(Self.abandonedCountMax - 1) + [transaction]
    }

    /// Whether a client that returns this mark is unaware of a session or a `BEGIN` that a later mark has.
    func lacksState(of later: SessionMark) -> Bool {
        later.needsSession && !needsSession
            || later.transaction != nil && later.transaction != transaction
    }

    private static func name(in part: Substring, after prefix: String) -> String? {
        guard part.hasPrefix(prefix) else { return nil }
        let name = String(part.dropFirst(prefix.count))
        return RandomID.isValid(name) ? name : nil
    }

    var text: String {
        var parts: [String] = []
        if hasNames { parts.append("names") }
        if hasSettings { parts.append("zone") }
        if isLossReported { parts.append("reported") }
        if let transaction { parts.append("begun-\(transaction)") }
        if let driverTransaction { parts.append("driver-\(driverTransaction)") }
        if let clientID { parts.append("client-\(clientID)") }
        parts += abandoned.map { "abandoned-\($0)" }
        return parts.isEmpty ? "none" : parts.joined(separator: ".")
    }

    func setCookie(in context: FlightCallContext) {
        context.setCookie(Self.cookieName, to: self == SessionMark() ? nil : text)
    }
}
