internal import Crypto
internal import Foundation
internal import MarbleFlight
internal import MarbleJSON

/// Tokens for users who have logged in with a password. Nodes store none of them: each token contains the
/// user, the password's fingerprint and the expiry, signed (HMAC-SHA256) with a key that only nodes have.
struct SessionTokens: Sendable {
    struct Session {
        var user: String
        /// ``PasswordHash/fingerprint``: a new password invalidates the sessions of the old one.
        var passwordFingerprint: [UInt8]
        var expiry: Date
    }

    static let prefix = "marble-session_"
    private static let fingerprintByteCount = 8

    private let key: SymmetricKey
    /// The keys whose signatures are accepted: this node's, and those that other nodes may have made of the
    /// same secret.
    private let knownKeys: [SymmetricKey]

    /// Makes a random key, which only this process has.
    init() {
        key = SymmetricKey(size: .bits256)
        knownKeys = [key]
    }

    /// Makes the key from the content of a file that all nodes have. Tokens of nodes whose file has another
    /// line end, or none, are accepted too.
    init(key content: [UInt8]) {
        let content = (try? SavedText.withoutMark(content)) ?? content
        let last = content.lastIndex { $0 != 0x0A && $0 != 0x0D }
        let secret = content.prefix(last.map { $0 + 1 } ?? 0)
        key = Self.key(content)
        knownKeys = [key] + ["\n", "", "\r\n"].map { Self.key(secret + Array($0.utf8)) }
    }

    private static func key(_ content: some Sequence<UInt8>) -> SymmetricKey {
        SymmetricKey(data: SHA256.hash(data: Array(content)))
    }

    func make(_ session: Session) -> String {
        var content = session.passwordFingerprint
        let seconds = UInt64(max(session.expiry.timeIntervalSince1970, 0))
        for shift in stride(from: 56, through: 0, by: -8) {
            content.append(UInt8(truncatingIfNeeded: seconds >> UInt64(shift)))
        }
        content.append(contentsOf: session.user.utf8)
        let signature = Array(HMAC<SHA256>.authenticationCode(for: content, using: key))
        return Self.prefix + Base64.encode(content) + "." + Base64.encode(signature)
    }

    /// - Returns: `nil` for what isn't signed by the nodes' key. The expiry isn't checked.
    func read(_ token: Substring) -> Session? {
        let parts = token.dropFirst(Self.prefix.count).split(separator: ".")
        guard token.hasPrefix(Self.prefix), parts.count == 2,
            let content = Base64.decode(String(parts[0])),
            let signature = Base64.decode(String(parts[1])),
            knownKeys.contains(where: {
                HMAC<SHA256>.isValidAuthenticationCode(
                    signature, authenticating: content, using: $0)
            }),
            content.count > Self.fingerprintByteCount + 8
        else { return nil }
        let times = content[Self.fingerprintByteCount..<Self.fingerprintByteCount + 8]
        let seconds = times.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return Session(
            user: String(decoding: content[(Self.fingerprintByteCount + 8)...], as: UTF8.self),
            passwordFingerprint: Array(content[..<Self.fingerprintByteCount]),
            expiry: Date(timeIntervalSince1970: Double(seconds)))
    }
}
