internal import Foundation
internal import JWTKit
internal import MarbleFlight

/// The claims of a token that are used (RFC 7519, 4.1, and `role`, `roles` or `marble_grants`).
struct JWTClaims: JWTPayload {
    var sub: String?
    var iss: String?
    var aud: Texts?
    var exp: Double?
    var nbf: Double?
    var role: Texts?
    var roles: Texts?
    var grants: Texts?
    /// Describes the first claim that has the wrong type. It is reported only after the signature has been verified.
    private var typeError: String?

    private enum CodingKeys: String, CodingKey {
        case sub, iss, aud, exp, nbf, role, roles
        case grants = "marble_grants"
    }

    init(from decoder: any Decoder) throws {
        let values = try decoder.container(keyedBy: CodingKeys.self)
        var flaw: String?
        func claim<Value: Decodable>(_ key: CodingKeys, _ type: String) -> Value? {
            do { return try values.decodeIfPresent(Value.self, forKey: key) } catch {
                flaw = flaw ?? "its claim \(key.rawValue) must be \(type)"
                return nil
            }
        }
        let strings = "a string or an array of strings"
        sub = claim(.sub, "a string")
        iss = claim(.iss, "a string")
        aud = claim(.aud, strings)
        exp = claim(.exp, "a number")
        nbf = claim(.nbf, "a number")
        role = claim(.role, strings)
        roles = claim(.roles, strings)
        // A null must not pass for an absent claim, which would lift the limits.
        grants = values.contains(.grants) ? claim(.grants, strings) ?? Texts(values: []) : nil
        typeError = flaw
    }

    /// A claim that is one string or an array of strings.
    struct Texts: Codable, Sendable {
        var values: [String]

        init(values: [String]) { self.values = values }

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            if let one = try? container.decode(String.self) {
                values = [one]
            } else {
                values = try container.decode([String].self)
            }
        }

        func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            try container.encode(values)
        }
    }

    /// Checks nothing: ``identity(_:now:)`` does, with the time and the configuration.
    func verify(using algorithm: some JWTAlgorithm) async throws {}

    /// The identity that the claims give. The token's signature must have been checked before.
    /// - Throws: `UNAUTHENTICATED` that says which claim is missing or wrong.
    func identity(
        _ configuration: AuthConfiguration.JWT, now: Date
    ) throws(FlightError) -> (FlightIdentity, expiry: Date) {
        if let typeError { throw Self.refused(typeError) }
        let leeway = Double(configuration.leeway.components.seconds)
        let time = now.timeIntervalSince1970
        guard let exp, exp.isFinite, exp < 1e12 else { throw Self.refused("it has no exp") }
        guard time < exp + leeway else { throw Self.refused("it has expired; obtain a new token") }
        guard time >= (nbf ?? 0) - leeway else { throw Self.refused("it isn't valid yet (nbf)") }
        if let issuer = configuration.issuer, iss != issuer {
            throw Self.refused("its iss isn't \(issuer)")
        }
        try checkAudience(configuration)
        guard let sub, !sub.isEmpty, sub.utf8.count <= 255 else {
            throw Self.refused("it has no sub of at most 255 bytes")
        }
        return (try permissions().identity(sub), Date(timeIntervalSince1970: exp + leeway))
    }

    private func permissions() throws(FlightError) -> Permissions {
        // Only nodes are peers, and nodes are in the access list.
        let roles = ((role?.values ?? []) + (roles?.values ?? []))
            .compactMap(FlightRole.init(rawValue:)).filter { $0 != .peer }
        guard let texts = grants?.values else {
            guard let role = roles.max() else {
                throw Self.refused("its role (or roles) doesn't include reader, writer or admin")
            }
            return Permissions(role: role)
        }
        // Releases without grants ignore the claim. They refuse a token without a role, and would apply a role everywhere.
        guard roles.isEmpty else {
            throw Self.refused(
                "it has both marble_grants and a role for the whole cluster; remove reader, writer and admin from its role (or roles)"
            )
        }
        var all: [FlightGrant] = []
        for text in texts {
            do throws(FlightError) { all += try GrantText.grants(text, limit: nil) } catch {
                throw Self.refused("its marble_grants is invalid: \(error.message)")
            }
        }
        guard let highest = all.map(\.role).max() else {
            throw Self.refused("its marble_grants is empty")
        }
        return Permissions(role: highest, grants: all)
    }

    /// Refuses a token that is meant for another recipient, also where no audience is configured (RFC 7519,
    /// 4.1.3).
    private func checkAudience(_ configuration: AuthConfiguration.JWT) throws(FlightError) {
        if let audience = configuration.audience {
            guard aud?.values.contains(audience) == true else {
                throw Self.refused("its aud isn't \(audience)")
            }
        } else if let aud, configuration.recipient.map({ aud.values.contains($0) }) != true {
            let given = aud.values.map { "\"\($0)\"" }.joined(separator: ", ")
            let expected = configuration.recipient.map { " (\"\($0)\")" } ?? ""
            throw Self.refused(
                "it is for another audience: its aud [\(given)] doesn't include this cluster's name\(expected): if the"
                    + " issuer uses one of these values for this cluster, set auth_jwt_audience to that value"
            )
        }
    }

    static func refused(_ reason: String) -> FlightError {
        FlightError(.unauthenticated, "the JSON web token isn't accepted: \(reason)")
    }
}
