#if Security
    import ArgumentParser
    import Foundation
    import MarbleAuth
    import MarbleFlight
    import MarbleJSON
    import MarbleServer

    struct PasswordCommand: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "password",
            abstract: "Generates an access list entry for a user with a password.",
            discussion: """
                Reads the password from the first line of standard input. The entry contains only \
                the password's hash. It is appended to --file if specified, and printed otherwise.
                """)

        @OptionGroup var line: AccessListLine
        @Flag(
            help:
                "Omit the SCRAM verifier, which PostgreSQL's clients need without TLS. A stolen entry is then harder to crack."
        )
        var noScram: Bool = false

        func run() throws {
            let password = try Self.firstLine()
            guard password.utf8.count >= 8 else {
                throw ServerError(
                    .configuration,
                    "expected a password of at least 8 bytes on standard input; type it, or pipe it in"
                )
            }
            let hash: PasswordHash
            do {
                hash = try PasswordHash(of: password, allowsScram: !noScram)
            } catch {
                throw ServerError(.configuration, error.message, cause: error)
            }
            let grants: String = try AccessListCheck.field(ofGrants: line.grants, role: line.role)
            let text = "user \(line.name) \(line.role.rawValue) \(hash.text)\(grants)"
            try AccessListCheck.check(text)
            guard let file = line.file else { return try StandardOutput.line(text) }
            try AccessListFile.add(text, to: file, after: {})
        }

        /// The first line of standard input, without its end. Of a terminal no more is read.
        private static func firstLine() throws(ServerError) -> String {
            var bytes: [UInt8] = []
            var part = [UInt8](repeating: 0, count: 4096)
            // In UTF-16 a line's end has two bytes.
            while bytes.count < 1 << 20, !bytes.contains(0x0A) || bytes[0] >= 0xFE {
                let count = read(STDIN_FILENO, &part, part.count)
                if count < 0 && errno == EINTR { continue }
                guard count > 0 else { break }
                bytes += part[..<count]
            }
            do {
                return String(try SavedText.text(bytes).prefix { !$0.isNewline })
            } catch {
                throw ServerError(
                    .configuration, "standard input \(error.message)", cause: error)
            }
        }
    }
#endif
