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

        @Option(help: "Generate access list entries with this role for the clients.")
        var role: FlightRole?

        @Option(name: .customLong("on"), help: AccessListLine.grantsHelp)
        var grants: [String] = []

        @Option(
            help: ArgumentHelp(
                "The access list to append the clients' entries to; without it, they are printed.",
                valueName: "file"))
        var file: String?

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
            guard role != nil || grants.isEmpty && file == nil else {
                throw ValidationError("--on and --file need --role")
            }
            guard role == nil || !clients.isEmpty else {
                throw ValidationError("--role applies to clients; specify one with --client")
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
            let entries: String = try self.entries()
            let now = Date()
            let (authority, isNew) = try files.authority(now: now, mayMake: !subjects.isEmpty)
            let wanted = subjects.isEmpty ? try files.certificates(of: authority) : subjects
            let expiry = now + TimeInterval(days) * 86400
            var issued: [(name: String, identity: CertificateAuthority.Identity)] = []
            for (name, subject) in wanted.sorted(by: { $0.key < $1.key }) {
                issued.append((name, try authority.issue(to: subject, now: now, expiry: expiry)))
            }
            func write() throws {
                try files.write(
                    (isNew ? [(CertificateDirectory.authorityName, authority.identity)] : [])
                        + issued,
                    replaces: renew)
            }
            if let file {
                try AccessListFile.add(entries, to: file, after: write)
            } else {
                try write()
            }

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
            guard file == nil, !entries.isEmpty else { return }
            StandardOutput.error("add to the access list of each node:\n\(entries)")
        }

        /// The lines of an access list for the clients; none without `--role`.
        private func entries() throws -> String {
            guard let role else { return "" }
            let field: String = try AccessListCheck.field(ofGrants: grants, role: role)
            let lines: String = clients.map {
                "certificate \($0) \(role.rawValue) cn:\($0)\(field)"
            }.joined(separator: "\n")
            try AccessListCheck.check(lines)
            return lines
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
