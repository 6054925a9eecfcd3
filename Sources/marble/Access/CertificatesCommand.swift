#if Security
    import ArgumentParser
    import Foundation
    import MarbleAuth
    import MarbleFlight
    import MarbleServer

    struct CertificatesCommand: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "certificates",
            abstract: "Generates a CA and certificates for nodes and clients.",
            discussion: """
                For clusters without an existing certificate authority (CA). The first run creates a \
                CA that is valid for ten years (authority.pem and authority.key); later runs reuse \
                it. Each node and client gets a certificate, NAME.pem, and a private key, NAME.key, \
                readable only by its owner. Keep authority.key secret: anyone who has it can \
                impersonate any node.
                """)

        @Argument(
            help: ArgumentHelp(
                "One argument per node: all of its host names and addresses, separated by commas. The files are named after the first.",
                valueName: "host,host"))
        var nodes: [String] = []

        @Option(
            name: .customLong("client"),
            help: ArgumentHelp(
                "Generate a client certificate with this name; may be repeated.", valueName: "name")
        )
        var clients: [String] = []

        @Option(help: "The directory for certificates and keys.")
        var directory = "certificates"

        @Option(help: "The validity period of the certificates, in days.")
        var days = 365

        @Flag(help: "Replace existing certificates: the named ones, or all if none is named.")
        var renew = false

        func validate() throws {
            guard !nodes.isEmpty || !clients.isEmpty || renew else {
                throw ValidationError("specify at least one node, or a client with --client")
            }
            guard (1...3650).contains(days) else {
                throw ValidationError("--days must be from 1 to 3650")
            }
        }

        func run() throws {
            do {
                try issue()
            } catch let error as FlightError {
                throw ServerError(.configuration, error.message, cause: error)
            }
        }

        private func issue() throws {
            let files = CertificateDirectory(path: directory)
            let subjects = try subjects()
            let now = Date()
            let (authority, isNew) = try files.authority(now: now, mayMake: !subjects.isEmpty)
            let wanted = subjects.isEmpty ? try files.certificates(of: authority) : subjects
            let expiry = now + TimeInterval(days) * 86400
            var issued: [(name: String, identity: CertificateAuthority.Identity)] = []
            for (name, subject) in wanted.sorted(by: { $0.key < $1.key }) {
                issued.append((name, try authority.issue(to: subject, now: now, expiry: expiry)))
            }
            try files.write(
                (isNew ? [(CertificateDirectory.authorityName, authority.identity)] : []) + issued,
                replaces: renew)

            var table = TextTable(rows: [["certificate", "valid until", "for"]])
            table.rows.append([
                files.path(CertificateDirectory.authorityName, "pem"),
                Self.day(authority.identity.expiry),
                "the CA, which nodes and clients must trust",
            ])
            for (name, identity) in issued {
                let subject = wanted[name]
                let hosts = subject?.hosts.map(\.text) ?? []
                table.rows.append([
                    files.path(name, "pem"), Self.day(identity.expiry),
                    hosts.isEmpty
                        ? "the client \(subject?.name ?? name)" : hosts.joined(separator: ", "),
                ])
            }
            for line in table.lines { try StandardOutput.line(line) }
        }

        /// What was asked for, by the names of the files.
        private func subjects() throws(ServerError) -> [String: CertificateSubject] {
            var subjects: [String: CertificateSubject] = [:]
            func add(_ subject: CertificateSubject) throws(ServerError) {
                let name = CertificateDirectory.fileName(subject.name)
                guard name != CertificateDirectory.authorityName else {
                    throw ServerError(
                        .configuration,
                        "\(name) is reserved for the CA's files; choose another name"
                    )
                }
                guard subjects.updateValue(subject, forKey: name) == nil else {
                    throw ServerError(.configuration, "\(subject.name) is specified twice")
                }
            }
            for node in nodes {
                var hosts: [CertificateHost] = []
                for text in node.split(separator: ",", omittingEmptySubsequences: false) {
                    guard let host = CertificateHost(String(text)) else {
                        throw ServerError(
                            .configuration,
                            "\"\(text)\" is not a valid host; specify a name such as node1.example.com, or an address, without a port"
                        )
                    }
                    hosts.append(host)
                }
                if let subject = CertificateSubject(hosts: hosts) { try add(subject) }
            }
            for client in clients {
                guard let subject = CertificateSubject(client: client) else {
                    throw ServerError(
                        .configuration,
                        "\"\(client)\" is not a valid client name; use 1 to 64 characters without spaces, slashes or a leading period"
                    )
                }
                try add(subject)
            }
            return subjects
        }

        private static func day(_ date: Date) -> String {
            date.formatted(.iso8601.year().month().day())
        }
    }
#endif
