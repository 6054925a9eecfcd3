#if Security
    import Foundation
    import MarbleAuth
    import MarbleFlight
    import MarbleServer

    /// The directory in which `marble certificates` has its authority and what that has signed: for each a file
    /// `NAME.pem` and a file `NAME.key`.
    struct CertificateDirectory {
        static let authorityName = "authority"
        private static let authorityLifetime: TimeInterval = 3650 * 86400

        let path: String

        /// The name of a subject's files, without colons and asterisks, which shells and other programs take for
        /// something else.
        static func fileName(_ name: String) -> String {
            String(name.map { ":*".contains($0) ? "_" : $0 })
        }

        func path(_ name: String, _ kind: String) -> String {
            URL(filePath: path).appending(component: "\(name).\(kind)").relativePath
        }

        /// The authority of the directory, or a new one, which isn't written yet.
        func authority(
            now: Date, mayMake: Bool
        ) throws(ServerError) -> (authority: CertificateAuthority, isNew: Bool) {
            let certificatePath = path(Self.authorityName, "pem")
            let keyPath = path(Self.authorityName, "key")
            let manager = FileManager.default
            let isThere = [certificatePath, keyPath].contains { manager.fileExists(atPath: $0) }
            do throws(FlightError) {
                guard isThere else {
                    guard mayMake else {
                        throw FlightError(
                            .notFound, "there is no CA yet, so there is nothing to renew")
                    }
                    return (
                        try CertificateAuthority(now: now, expiry: now + Self.authorityLifetime),
                        true
                    )
                }
                let authority = try CertificateAuthority(
                    certificate: try Self.text(certificatePath), key: try Self.text(keyPath))
                guard now < authority.identity.expiry else {
                    throw FlightError(
                        .failedPrecondition,
                        "the CA certificate has expired; create a new CA in another directory")
                }
                return (authority, false)
            } catch {
                throw ServerError(
                    .configuration, "\(certificatePath) and \(keyPath): \(error.message)",
                    cause: error)
            }
        }

        /// The subjects of all that the authority has signed and whose certificate and key are here, by the names of
        /// their files.
        func certificates(
            of authority: CertificateAuthority
        ) throws -> [String: CertificateSubject] {
            var found: [String: CertificateSubject] = [:]
            for file in try FileManager.default.contentsOfDirectory(atPath: path)
            where file.hasSuffix(".pem") {
                let name = String(file.dropLast(4))
                guard name != Self.authorityName,
                    FileManager.default.fileExists(atPath: path(name, "key")),
                    let text = try? Self.text(path(name, "pem")), authority.hasIssued(text),
                    let subject = CertificateSubject(certificate: text)
                else { continue }
                found[name] = subject
            }
            return found
        }

        /// Writes certificates and keys: all, or, where one can't be written or is there already, none.
        /// - Parameter replaces: Whether those that are there are replaced.
        func write(
            _ identities: [(name: String, identity: CertificateAuthority.Identity)], replaces: Bool
        ) throws(ServerError) {
            // The key first: a node that looks in between goes on with what it had.
            let files = identities.flatMap { name, identity in
                [
                    (path: path(name, "key"), text: identity.key, mode: mode_t(0o600)),
                    (path: path(name, "pem"), text: identity.certificate, mode: mode_t(0o644)),
                ]
            }
            var written: [String] = []
            do {
                try FileManager.default.createDirectory(
                    atPath: path, withIntermediateDirectories: true)
            } catch {
                throw ServerError(
                    .configuration, "\(path) can't be created: \(error)", cause: error)
            }
            let suffix = ".\(getpid()).tmp"
            defer { for file in files { unlink(file.path + suffix) } }
            for file in files {
                try Self.create(file.path + suffix, file.text, file.mode, for: file.path)
            }
            for file in files {
                // A link, unlike a renamed file, never takes the place of another one.
                let status =
                    replaces
                    ? rename(file.path + suffix, file.path) : link(file.path + suffix, file.path)
                guard status == 0 else {
                    let isThere = errno == EEXIST
                    let reason = String(cString: strerror(errno))
                    for path in written { unlink(path) }
                    throw ServerError(
                        .configuration,
                        isThere
                            ? "\(file.path) already exists; use --renew to replace it"
                            : "\(file.path) can't be written: \(reason)")
                }
                if !replaces { written.append(file.path) }
            }
        }

        private static func create(
            _ temporary: String, _ text: String, _ mode: mode_t, for path: String
        ) throws(ServerError) {
            func fail() -> ServerError {
                ServerError(
                    .configuration, "\(path) can't be written: \(String(cString: strerror(errno)))")
            }
            let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
            guard descriptor >= 0 else { throw fail() }
            defer { close(descriptor) }
            let bytes = Array(text.utf8)
            guard Foundation.write(descriptor, bytes, bytes.count) == bytes.count,
                fsync(descriptor) == 0
            else { throw fail() }
        }

        private static func text(_ path: String) throws(FlightError) -> String {
            do {
                return try String(contentsOfFile: path, encoding: .utf8)
            } catch {
                throw FlightError(.notFound, "\(path) can't be read", cause: error)
            }
        }
    }
#endif
