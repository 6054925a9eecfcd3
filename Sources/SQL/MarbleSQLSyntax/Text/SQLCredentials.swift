/// Keeps the passwords and keys that a statement may have out of listings and logs.
package enum SQLCredentials {
    /// A text without the strings of a statement such as `CREATE SECRET`, or anything after them.
    ///
    /// The text may be the beginning of a script, or a request that encloses a statement in JSON or Protobuf.
    package static func hidden(in text: String) -> String {
        // The regular expression is too slow to try on every statement of a listing.
        let lowercase = text.lowercased().utf8
        func has(_ words: String...) -> Bool { words.contains { lowercase.contains($0.utf8) } }
        guard
            has("secret", "password", "token", "attach")
                || has("create", "alter")
                    && has("source", "sink", "server", "subscription", "connection")
        else { return text }
        let statement =
            #/
            (?i)
            (?:create|alter) (?:(?:\s|\\[nrt])+ (?:or|replace|temp|temporary|persistent))* (?:\s|\\[nrt])+
              (?:secret|source|sink|server|subscription|connection) (?:\s|\\[nrt])+ (?!set\b|drop\b|type\b)
            | password (?:\s|\\[nrt])* (?=e?['$])
            | (?:^|[;"\x00-\x1F]) \s* set \s+ (?:(?:global|session|local) \s+)? \w{0,50} (?:secret|password|token) \w{0,50} \s* (?:=|to)
            | attach (?:\s+ (?:database|if|not|exists|or|replace))* \s* (?=')
            /#
        guard let match = text.firstMatch(of: statement.matchingSemantics(.unicodeScalar)),
            let quote = text.utf8[match.range.upperBound...].firstIndex(where: {
                $0 == 0x27 || $0 == 0x24 || $0 == 0x22
            })
        else { return text }
        return String(decoding: text.utf8[..<quote], as: UTF8.self) + "…"
    }
}
