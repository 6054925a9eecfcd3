internal import Crypto
internal import Foundation
internal import MarbleFlight

extension AccessList {
    var entryCount: Int { tokens.count + users.count + certificates.count }

    /// Equal for two lists with the same entries, whatever their order, comments and spacing.
    ///
    /// One hash covers the whole list, so testing a guess requires all its other hashes and salts. A digest of a single entry
    /// would lack that protection. Nodes of different releases compare digests, so the encoding must not change.
    var digest: String {
        var entries: [String] = []
        for token in tokens {
            let expiry: String = token.expiry.map { "\(Int64($0.timeIntervalSince1970))" } ?? ""
            entries.append(
                Self.entry(["token", token.name, token.hash.text, expiry], token.permissions))
        }
        for (name, user) in users {
            entries.append(Self.entry(["user", name, user.password.text], user.permissions))
        }
        for (pattern, certificate) in certificates {
            entries.append(
                Self.entry(["certificate", certificate.name, pattern], certificate.permissions))
        }
        let text: String = entries.sorted().joined(separator: "\n")
        let hash: [UInt8] = Array(SHA256.hash(data: Array(text.utf8)).prefix(16))
        return hash.hexadecimal
    }

    /// Fields are hexadecimal, so that they contain no separator and are compared byte for byte.
    private static func entry(_ fields: [String], _ permissions: Permissions) -> String {
        let encoded: [String] = fields.map { (field: String) in [UInt8](field.utf8).hexadecimal }
        let grants: Set<String> = Set((permissions.grants ?? []).map(Self.text(of:)))
        let words: [String] = encoded + [permissions.role.rawValue] + grants.sorted()
        return words.joined(separator: " ")
    }

    private static func text(of grant: FlightGrant) -> String {
        var names: [[UInt8]] = grant.path.map { (name: String) in [UInt8](name.utf8) }
        // The name of a schema is case-insensitive for ASCII letters.
        let capitals: ClosedRange<UInt8> = UInt8(ascii: "A")...UInt8(ascii: "Z")
        if let schema = names.first {
            names[0] = schema.map { (byte: UInt8) in capitals.contains(byte) ? byte | 0x20 : byte }
        }
        let path: String = names.map(\.hexadecimal).joined(separator: ".")
        return "\(path):\(grant.role.rawValue)"
    }
}
