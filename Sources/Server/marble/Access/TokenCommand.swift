#if Security
    import ArgumentParser
    import Foundation
    import MarbleAuth
    import MarbleFlight
    import MarbleServer

    struct TokenCommand: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "token",
            abstract: "Generates a bearer token for a client or a node.",
            discussion: """
                Prints the token, which is not stored and cannot be shown again. Nodes need the \
                entry with the token's hash in their access list (auth_tokens_path). The entry is \
                appended to --file if specified, and printed to standard error otherwise.
                """)

        @OptionGroup var line: AccessListLine

        @Option(help: "The expiry: a date (2030-01-31) or a timestamp (2030-01-31T12:00:00Z).")
        var expires: String?

        func run() throws {
            let token = TokenHash.makeToken()
            var text = "token \(line.name) \(line.role.rawValue) \(TokenHash(of: token).text)"
            if let expires {
                try Self.checkExpiry(expires)
                text += " expires=\(expires)"
            }
            text += try AccessListCheck.field(ofGrants: line.grants, role: line.role)
            try AccessListCheck.check(text)
            // The token is printed first, so that no list has the hash of a token that nobody got.
            if let file = line.file {
                return try AccessListFile.add(text, to: file) { try StandardOutput.line(token) }
            }
            StandardOutput.error("add this line to the access list of each node:\n\(text)")
            try StandardOutput.line(token)
        }

        private static func checkExpiry(_ text: String) throws(ServerError) {
            guard let expiry = AccessListText.expiry(text) else {
                throw ServerError(
                    .configuration,
                    "--expires \(text) is not a valid date; specify a date, such as 2030-01-31, or a timestamp, such as"
                        + " 2030-01-31T12:00:00Z")
            }
            guard expiry > Date() else {
                throw ServerError(
                    .configuration,
                    "--expires \(text) is in the past (a day begins at midnight UTC): no node would accept"
                        + " the token")
            }
        }
    }
#endif
