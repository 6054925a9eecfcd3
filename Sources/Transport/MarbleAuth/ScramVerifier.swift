internal import Crypto
internal import CryptoExtras
internal import Foundation
internal import MarbleFlight

/// What a server stores to check a password by SCRAM-SHA-256 (RFC 5802 and RFC 7677).
struct ScramVerifier: Sendable {
    /// Eight times PostgreSQL's default. A client pays for each iteration whenever it connects.
    static let iterationCount: Int = 32_768
    private static let tag: [UInt8] = Array("SCRAM1".utf8)
    private static let saltByteCount: Int = 16

    let salt: [UInt8]
    private let storedKey: [UInt8]
    private let serverKey: [UInt8]

    /// Slow, on purpose.
    init(of password: String, salt: [UInt8]) throws(FlightError) {
        precondition(salt.count == Self.saltByteCount)
        let salted: [UInt8]
        do {
            salted = try KDF.Insecure.PBKDF2.deriveKey(
                from: Array(Self.prepare(password).utf8), salt: salt, using: .sha256,
                outputByteCount: SHA256.byteCount, unsafeUncheckedRounds: Self.iterationCount
            ).withUnsafeBytes { Array($0) }
        } catch {
            throw FlightError(.internal, "the password can't be hashed: \(error)", cause: error)
        }
        self.salt = salt
        storedKey = Array(SHA256.hash(data: Self.sign("Client Key", salted)))
        serverKey = Self.sign("Server Key", salted)
    }

    /// A verifier of no password, whose salt is as stable as that of a real user.
    init(decoyFor user: String, secret: [UInt8]) {
        salt = Array(Self.sign(user, secret).prefix(Self.saltByteCount))
        storedKey = [UInt8](repeating: 0, count: SHA256.byteCount)
        serverKey = storedKey
    }

    init?(bytes: [UInt8]) {
        let fields = bytes.dropFirst(Self.tag.count)
        guard bytes.starts(with: Self.tag),
            fields.count == Self.saltByteCount + 2 * SHA256.byteCount
        else { return nil }
        salt = Array(fields.prefix(Self.saltByteCount))
        storedKey = Array(fields.dropFirst(Self.saltByteCount).prefix(SHA256.byteCount))
        serverKey = Array(fields.suffix(SHA256.byteCount))
    }

    var bytes: [UInt8] { Self.tag + salt + storedKey + serverKey }

    /// Returns the server's signature of an exchange, or nil if the client's proof is wrong.
    func countersign(_ transcript: String, proof: [UInt8]) -> [UInt8]? {
        let clientKey = zip(proof, Self.sign(transcript, storedKey)).map { $0 ^ $1 }
        guard proof.count == SHA256.byteCount,
            ConstantTime.equal(Array(SHA256.hash(data: clientKey)), storedKey)
        else { return nil }
        return Self.sign(transcript, serverKey)
    }

    private static func sign(_ text: String, _ key: [UInt8]) -> [UInt8] {
        Array(
            HMAC<SHA256>.authenticationCode(for: Array(text.utf8), using: SymmetricKey(data: key)))
    }

    /// SASLprep (RFC 4013). As in libpq, a password that it prohibits is used unchanged.
    private static func prepare(_ password: String) -> String {
        var mapped = String.UnicodeScalarView()
        for scalar in password.unicodeScalars {
            switch (scalar.value, scalar.properties.generalCategory) {
            case (0x200B, _), (_, .spaceSeparator): mapped.append(" ")
            case (0xAD, _), (0x34F, _), (0x1806, _), (0x180B...0x180D, _), (0x200C...0x200D, _),
                (0x2060, _), (0xFE00...0xFE0F, _), (0xFEFF, _):
                continue
            case (_, .control), (_, .format), (_, .privateUse), (_, .unassigned),
                (_, .lineSeparator),
                (_, .paragraphSeparator), (0x340...0x341, _), (0x2FF0...0x2FFB, _),
                (0xFFFC...0xFFFD, _):
                return password
            default:
                guard let age = scalar.properties.age, age <= (3, 2) else { return password }
                mapped.append(scalar)
            }
        }
        guard let first = mapped.first, let last = mapped.last else { return password }
        if mapped.contains(where: isRightToLeft) {
            guard isRightToLeft(first), isRightToLeft(last),
                !mapped.contains(where: \.properties.isCased)
            else { return password }
        }
        return String(mapped).precomposedStringWithCompatibilityMapping
    }

    private static func isRightToLeft(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x5BE...0x7B1, 0xFB1D...0xFEFC: scalar.properties.generalCategory == .otherLetter
        default: false
        }
    }
}
