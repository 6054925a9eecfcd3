#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// The cookies of one server. Times are seconds since 1970.
struct CookieJar: Sendable {
    /// A server that sets more loses the oldest (RFC 6265, 6.1, asks for 50 at least).
    static let countMax = 100
    /// With name and attributes; longer ones are ignored, as browsers do.
    static let byteCountMax = 4096

    private struct Cookie {
        var name: Substring
        var value: Substring
        var expiry: Int64?
    }

    /// In the order in which they were first set.
    private var cookies: [Cookie] = []

    /// Takes a `set-cookie` header (RFC 6265, 5.2 and 5.3).
    mutating func set(_ header: String, now: Int64) {
        guard header.utf8.count <= Self.byteCountMax else { return }
        var parts = header.split(separator: ";", omittingEmptySubsequences: false)[...]
        guard let (name, value) = parts.popFirst().flatMap(Self.pair), !name.isEmpty else { return }
        var maxAge: Int64?
        var expires: Int64?
        for (name, value) in parts.compactMap(Self.pair) {
            switch name.lowercased() {
            case "max-age": maxAge = Self.seconds(value) ?? maxAge
            case "expires": expires = CookieDate.seconds(value) ?? expires
            default: break
            }
        }
        let expiry = maxAge.map { now + $0 } ?? expires
        let cookie = Cookie(name: name, value: value, expiry: expiry)
        if let known = cookies.firstIndex(where: { $0.name == name }) {
            cookies[known] = cookie
        } else {
            cookies.append(cookie)
        }
        removeExpired(now)
        if cookies.count > Self.countMax { cookies.removeFirst() }
    }

    /// The value of the `cookie` header; `nil` without cookies.
    mutating func header(now: Int64) -> String? {
        removeExpired(now)
        guard !cookies.isEmpty else { return nil }
        return cookies.map { "\($0.name)=\($0.value)" }.joined(separator: "; ")
    }

    private mutating func removeExpired(_ now: Int64) {
        cookies.removeAll { $0.expiry.map { $0 <= now } ?? false }
    }

    private static func pair(_ text: Substring) -> (Substring, Substring)? {
        guard let equals = text.firstIndex(of: "=") else { return nil }
        return (text[..<equals].trimmingSpaces(), text[equals...].dropFirst().trimmingSpaces())
    }

    /// - Returns: `nil` for what isn't a number, 0 for a negative one, and at most some ten thousand years.
    private static func seconds(_ text: Substring) -> Int64? {
        let digits = text.first == "-" ? text.dropFirst() : text
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (48...57).contains($0) }) else {
            return nil
        }
        return text.first == "-" ? 0 : min(Int64(digits) ?? .max, 1 << 40)
    }
}

enum WallClock {
    /// Seconds since 1970.
    static var now: Int64 { Int64(time(nil)) }
}
