internal import NIOConcurrencyHelpers

/// Lets a node's concurrent uploads agree on the case of a new table's name. The catalog accepts names that differ only in case.
struct UploadSpellings: Sendable {
    private struct Claim {
        let spelling: String
        var count: Int = 0
    }

    /// By the name in lower case.
    private let claims: NIOLockedValueBox<[String: Claim]> = NIOLockedValueBox([:])

    /// Returns the spelling of the first of the overlapping uploads. `release` must follow.
    func claim(_ name: String) -> String {
        claims.withLockedValue { claims in
            var claim: Claim = claims[name.lowercased()] ?? Claim(spelling: name)
            claim.count += 1
            claims[name.lowercased()] = claim
            return claim.spelling
        }
    }

    func release(_ name: String) {
        let key: String = name.lowercased()
        claims.withLockedValue { claims in
            claims[key]?.count -= 1
            if claims[key]?.count == 0 { claims[key] = nil }
        }
    }
}
