internal import Foundation
internal import JWTKit
internal import MarbleFlight

extension JWTHeader {
    /// Checks that a token's header has no `crit`: it names extensions that whoever reads the token must
    /// understand, and none is known here (RFC 7515, 4.1.11).
    /// - Throws: `UNAUTHENTICATED` for a token that has it.
    static func checkCritical(of token: Substring) throws(FlightError) {
        let bytes = Base64.decode(token.prefix { $0 != "." }) ?? []
        let header = try? JSONDecoder().decode(Self.self, from: Data(bytes))
        guard let header, header.fields["crit"] == nil else {
            throw JWTClaims.refused(
                "its crit header lists unsupported extensions; configure the"
                    + " issuer to omit them")
        }
    }
}
