internal import Foundation
internal import MarbleFlight
internal import MarbleJSON

/// The known callers and their roles: the content of the file that `docs/formats/access-list.md` describes.
/// It holds no secrets, only their hashes.
struct AccessList: Sendable {
    struct Token: Sendable {
        var name: String
        var permissions: Permissions
        var hash: TokenHash
        var expiry: Date?
    }

    struct User: Sendable {
        var permissions: Permissions
        var password: PasswordHash
    }

    struct Certificate: Sendable {
        var name: String
        var permissions: Permissions
    }

    /// What the last field of a line with grants begins with.
    static let grantsKey: String = "on="

    private(set) var tokens: [Token] = []
    private(set) var users: [String: User] = [:]
    /// By `dns:…`, `cn:…` or `uri:…`.
    private(set) var certificates: [String: Certificate] = [:]
    /// The first user's hash: a secret that all nodes share, and that survives restarts and additions to the list.
    private(set) var decoySecret: [UInt8]?

    /// Compares all tokens, also after a match, so that the duration reveals nothing.
    func token(_ hash: TokenHash) -> Token? {
        var found: Token?
        for token in tokens where token.hash.equals(hash) { found = token }
        return found
    }

    /// The callers that have gained or lost the field `on=`, which moves their write sessions to another namespace.
    func namesWithMovedSessions(since earlier: AccessList) -> [String] {
        let before = earlier.restrictions
        return restrictions.filter { name, now in before[name].map { $0 != now } ?? false }.keys
            .sorted()
    }

    /// By caller: whether each of its entries has grants.
    private var restrictions: [String: Set<Bool>] {
        var all: [String: Set<Bool>] = [:]
        func add(_ name: String, _ permissions: Permissions) {
            all[name, default: []].insert(permissions.grants != nil)
        }
        for token in tokens { add(token.name, token.permissions) }
        for (name, user) in users { add(name, user.permissions) }
        for certificate in certificates.values { add(certificate.name, certificate.permissions) }
        return all
    }

    /// - Parameter path: for messages.
    /// - Throws: `FAILED_PRECONDITION` that names the line.
    init(_ text: String, path: String) throws(FlightError) {
        // A Windows line end (CR LF) is one `Character`.
        for (index, line) in text.split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline
        ).enumerated() {
            let words: [Substring] = line.split(whereSeparator: SavedText.isBlank)
            guard let first = words.first, first.unicodeScalars.first != "#" else { continue }
            do throws(FlightError) {
                // The grants are the rest of the line, because a quoted name may contain blanks.
                let start: Int? = words.indices.dropFirst(4).first {
                    words[$0].utf8.starts(with: Self.grantsKey.utf8)
                }
                let grants: String? = start.map {
                    String(
                        decoding: line[words[$0].startIndex..<words[words.count - 1].endIndex].utf8
                            .dropFirst(Self.grantsKey.utf8.count), as: UTF8.self)
                }
                try add(words[..<(start ?? words.count)].map(String.init), grants: grants)
            } catch {
                throw FlightError(
                    .failedPrecondition, "\(path), line \(index + 1): \(error.message)",
                    cause: error)
            }
        }
    }

    private mutating func add(_ words: [String], grants: String?) throws(FlightError) {
        guard words.count >= 4 else {
            throw Self.invalid(
                "a line must have a kind (token, user or certificate), a name, a role and a credential"
            )
        }
        let name = words[1]
        guard name.utf8.count <= 255 else {
            throw Self.invalid("the name is longer than 255 bytes")
        }
        guard let role = FlightRole(rawValue: words[2]) else {
            let known = FlightRole.allCases.map(\.rawValue).joined(separator: ", ")
            throw Self.invalid("there is no role \"\(words[2])\"; there are \(known)")
        }
        var permissions = Permissions(role: role)
        if let grants { permissions.grants = try GrantText.grants(grants, limit: role) }
        switch words[0] {
        case "token":
            try addToken(name, permissions, words[3], options: words[4...])
        case "user":
            guard let password = PasswordHash(words[3]), words.count == 4 else {
                throw Self.invalid("the field after the role must be a hash from marble password")
            }
            guard !name.contains(":") else {
                throw Self.invalid("a user name can't contain a colon")
            }
            guard
                users.updateValue(User(permissions: permissions, password: password), forKey: name)
                    == nil
            else {
                throw Self.invalid("the user \(name) is listed twice")
            }
            decoySecret = decoySecret ?? Array(password.text.utf8)
        case "certificate":
            try addCertificate(name, permissions, words[3], hasMore: words.count > 4)
        default:
            throw Self.invalid(
                "\"\(words[0])\" is not a valid kind; use token, user or certificate")
        }
    }

    private mutating func addToken(
        _ name: String, _ permissions: Permissions, _ hash: String, options: ArraySlice<String>
    ) throws(FlightError) {
        guard let hash = TokenHash(hash) else {
            throw Self.invalid("the field after the role must be sha256: and 64 hexadecimal digits")
        }
        var token = Token(name: name, permissions: permissions, hash: hash)
        for option in options {
            guard option.hasPrefix("expires="), token.expiry == nil,
                let date = Self.date(String(option.dropFirst("expires=".count)))
            else {
                throw Self.invalid(
                    "\"\(option)\" is not a valid option; use expires= with a date like 2030-01-31 or 2030-01-31T12:00:00Z"
                )
            }
            token.expiry = date
        }
        guard !tokens.contains(where: { $0.hash.equals(hash) }) else {
            throw Self.invalid("this token is listed twice")
        }
        tokens.append(token)
    }

    private mutating func addCertificate(
        _ name: String, _ permissions: Permissions, _ pattern: String, hasMore: Bool
    ) throws(FlightError) {
        let kinds = ["dns:", "cn:", "uri:"]
        guard !hasMore, let kind = kinds.first(where: { pattern.hasPrefix($0) }),
            pattern.utf8.count > kind.utf8.count
        else {
            throw Self.invalid("the field after the role must be dns:NAME, cn:NAME or uri:URI")
        }
        let key = kind == "dns:" ? pattern.lowercased() : pattern
        let certificate = Certificate(name: name, permissions: permissions)
        guard certificates.updateValue(certificate, forKey: key) == nil else {
            throw Self.invalid("\(pattern) is listed twice")
        }
    }

    /// A day, meaning its midnight in UTC, or a point in time (RFC 3339 with `Z`); `nil` for text that is
    /// neither, or a date that doesn't exist.
    static func date(_ text: String) -> Date? {
        func numbers(_ text: some StringProtocol) -> [Int] {
            text.split { !$0.isWholeNumber }.compactMap { Int($0) }
        }
        // The parser normalizes what doesn't exist: it takes the 30th of February for the 2nd of March, and
        // 25:00 for 1:00.
        let parts = text.split(separator: "T", maxSplits: 1, omittingEmptySubsequences: false)
        guard let day = parts.first,
            let midnight = try? Date(day + "T00:00:00Z", strategy: .iso8601),
            numbers(midnight.formatted(.iso8601.year().month().day())) == numbers(day)
        else { return nil }
        guard parts.count == 2 else { return midnight }
        let clock = Array(numbers(parts[1]).prefix(3))
        guard clock.count == 3, clock[0] < 24 || clock == [24, 0, 0], clock[1] < 60, clock[2] <= 60
        else { return nil }
        return try? Date(text, strategy: .iso8601)
    }

    private static func invalid(_ reason: String) -> FlightError {
        FlightError(.failedPrecondition, reason)
    }
}
