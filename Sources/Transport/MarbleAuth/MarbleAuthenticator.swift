internal import Foundation
internal import JWTKit
public import Logging
public import MarbleFlight
internal import NIOConcurrencyHelpers
public import NIOCore

/// Authenticates callers by tokens, passwords, JSON Web Tokens and certificates. The files that define them
/// may change while it runs.
public final class MarbleAuthenticator: FlightAuthenticator {
    private struct State {
        var polling: [RepeatedTask] = []
        /// The keys for checking signatures, and the revision of the files that they were made from.
        var keys: (collection: JWTKeyCollection, revision: UInt64)?
    }

    private static let keysByteCountMax = 1 << 20

    private let configuration: AuthConfiguration
    private let access: ReloadedValue<NodeAccess>?
    private let jwtKeys: ReloadedValue<JWTKeys>?
    private let sessions: SessionTokens
    private let passwords: PasswordChecker = PasswordChecker()
    private let state = NIOLockedValueBox(State())

    /// Reads the files. Blocking.
    /// - Throws: `FAILED_PRECONDITION` that names the file, and the line of an access list, which can't be used.
    public init(
        configuration: AuthConfiguration, logger: Logger = Logger(label: "marble.auth")
    ) throws(FlightError) {
        self.configuration = configuration
        if let path = configuration.sessionKeyPath {
            let key = try WatchedFile.read(path, byteCountMax: Self.keysByteCountMax)
            guard key.count >= 32 else {
                throw FlightError(
                    .failedPrecondition,
                    "\(path) has fewer than 32 bytes; generate it with: openssl rand -hex 32 > \(path)"
                )
            }
            sessions = SessionTokens(key: key)
        } else {
            sessions = SessionTokens()
        }
        do {
            access = try configuration.accessListPath.map { path in
                let peer = configuration.peer
                let previous = NIOLockedValueBox<AccessList?>(nil)
                return try ReloadedValue(
                    "access list", paths: [path] + (peer?.paths ?? []), logger: logger
                ) {
                    let access = try NodeAccess(listPath: path, peer: peer)
                    let earlier = previous.withLockedValue { exchange(&$0, with: access.list) }
                    for name in earlier.map(access.list.namesWithMovedSessions) ?? [] {
                        logger.warning(
                            "access list: a caller has gained or lost the field on=, and so has new write sessions; check its tables for duplicates if it retries a batch or repeats an import",
                            metadata: ["caller": "\(name)"])
                    }
                    return access
                }
            }
            jwtKeys = try (configuration.jwt?.keysPath).map { path in
                try ReloadedValue("JWT keys", paths: [path], logger: logger) {
                    try JWTKeys(
                        WatchedFile.readText(path, byteCountMax: Self.keysByteCountMax),
                        path: path, logger: logger)
                }
            }
        } catch {
            throw error as? FlightError
                ?? FlightError(.internal, "authentication can't be set up: \(error)", cause: error)
        }
    }

    /// The token that this node presents to the other nodes, as of the last successful reload of its file.
    public var peerToken: String? { access?.current.peerToken }

    /// Identifies the access list that is in effect, which is not the file's content after a failed reload.
    package var accessListSummary: (digest: String, entryCount: Int)? {
        guard let current = access?.current else { return nil }
        return (current.digest, current.list.entryCount)
    }

    private var list: AccessList? { access?.current.list }

    /// Starts to check the files for changes, every ``AuthConfiguration/reloadInterval``.
    public func start(on eventLoop: any EventLoop) {
        let interval = configuration.reloadInterval
        let tasks = [
            access?.poll(every: interval, on: eventLoop),
            jwtKeys?.poll(every: interval, on: eventLoop),
        ].compactMap(\.self)
        state.withLockedValue { $0.polling += tasks }
    }

    /// Stops checking the files for changes.
    public func stop() {
        let tasks = state.withLockedValue { state in
            defer { state.polling = [] }
            return state.polling
        }
        for task in tasks { task.cancel() }
    }

    // MARK: FlightAuthenticator

    public var revision: UInt64 { (access?.revision ?? 0) &+ (jwtKeys?.revision ?? 0) }

    public func authenticate(
        _ credentials: FlightCredentials
    ) async throws(FlightError) -> FlightIdentity {
        if let token = credentials.bearer { return try await identity(token: token) }
        if let (user, password) = credentials.basic {
            return try await self.user(user, password: password).permissions.identity(user)
        }
        guard credentials.authorization == nil else {
            throw FlightError(
                .unauthenticated,
                "the authorization header can't be read: send Bearer and a token, or Basic and the"
                    + " base64 of user:password")
        }
        if let certificate = credentials.clientCertificate {
            return try identity(certificate: certificate)
        }
        throw FlightError(
            .unauthenticated,
            "credentials are missing: \(ConnectionRemedy.sendCredentials)")
    }

    public func sessionToken(for identity: FlightIdentity) async throws(FlightError) -> String? {
        guard let user = list?.users[identity.name] else { return nil }
        return sessions.make(
            SessionTokens.Session(
                user: identity.name, passwordFingerprint: user.password.fingerprint,
                expiry: Date() + Double(configuration.sessionLifetime.components.seconds)))
    }

    // MARK: Connections that log in once

    /// Returns nil unless the certificate is listed, and `name` is its entry's name or its common name.
    package func logIn(_ name: String, certificate: [UInt8]) -> LoginProof? {
        guard let identity = try? identity(certificate: certificate),
            identity.name == name
                || CertificateNames(der: certificate)?.keys.contains("cn:\(name)") == true
        else { return nil }
        return .certificate(certificate)
    }

    /// Accepts the user's password, or any valid token.
    package func logIn(_ name: String, secret: String) async throws(FlightError) -> LoginProof {
        let tokenError: FlightError
        do {
            _ = try await identity(token: secret[...])
            return .token(secret)
        } catch { tokenError = error }
        do {
            return .password(
                user: name, fingerprint: try await user(name, password: secret).password.fingerprint
            )
        } catch {
            // A web token begins with the base64 of a JSON object.
            let resemblesToken = [TokenHash.prefix, SessionTokens.prefix, "eyJ"].contains {
                secret.hasPrefix($0)
            }
            throw resemblesToken ? tokenError : error
        }
    }

    /// The exchange of an unknown user looks like any other, and fails only at its end.
    package func beginScram(_ name: String, clientFirst: String) throws(FlightError)
        -> ScramExchange
    {
        let list = list
        let decoy = ScramVerifier(decoyFor: name, secret: list?.decoySecret ?? [0])
        let password = list?.users[name]?.password
        return try ScramExchange(
            clientFirst: clientFirst, nonce: (0..<18).map { _ in .random(in: .min ... .max) },
            verifier: password?.scramVerifier ?? decoy,
            login: password.map { .password(user: name, fingerprint: $0.fingerprint) })
    }

    /// The current permissions of a connection. Throws if its credentials have expired or were revoked.
    package func identity(of proof: LoginProof) async throws(FlightError) -> FlightIdentity {
        switch proof {
        case .token(let token): return try await identity(token: token[...])
        case .certificate(let certificate): return try identity(certificate: certificate)
        case .password(let name, let fingerprint):
            guard let user = list?.users[name], user.password.fingerprint == fingerprint else {
                throw FlightError(
                    .unauthenticated, "the user was removed, or has a new password; log in again")
            }
            return user.permissions.identity(name)
        }
    }

    // MARK: Kinds of credentials

    private func identity(token: Substring) async throws(FlightError) -> FlightIdentity {
        if token.hasPrefix(SessionTokens.prefix) { return try identity(session: token) }
        let now = Date()
        if let known = list?.token(TokenHash(of: token)) {
            guard let expiry = known.expiry else {
                return known.permissions.identity(known.name)
            }
            guard now < expiry else {
                throw FlightError(
                    .unauthenticated, "the token of \(known.name) has expired; obtain a new token")
            }
            return known.permissions.identity(known.name, validUntil: .at(expiry, now: now))
        }
        if let jwt = configuration.jwt, let jwtKeys, token.count(where: { $0 == "." }) == 2 {
            return try await identity(webToken: token, jwt, jwtKeys)
        }
        throw FlightError(
            .unauthenticated,
            "the token is unknown: check it, or create one with marble token")
    }

    private func identity(session token: Substring) throws(FlightError) -> FlightIdentity {
        let now = Date()
        guard let session = sessions.read(token), now < session.expiry,
            let user = list?.users[session.user],
            ConstantTime.equal(user.password.fingerprint, session.passwordFingerprint)
        else {
            throw FlightError(
                .unauthenticated,
                "the login has expired, or was made on another node (see auth_session_key_path): log in"
                    + " again")
        }
        return user.permissions.identity(session.user, validUntil: .at(session.expiry, now: now))
    }

    private func user(_ name: String, password: String) async throws(FlightError) -> AccessList.User
    {
        let user = list?.users[name]
        guard try await passwords.isRight(password, user?.password), let user else {
            throw FlightError(.unauthenticated, "the user name or password is incorrect")
        }
        return user
    }

    private func identity(certificate: [UInt8]) throws(FlightError) -> FlightIdentity {
        let names = CertificateNames(der: certificate)?.keys ?? []
        let known = list?.certificates ?? [:]
        let entries: [AccessList.Certificate] = names.compactMap { known[$0] }
        guard let highest = entries.max(by: { $0.permissions.role < $1.permissions.role }),
            let permissions = Permissions.union(entries.map(\.permissions))
        else {
            throw FlightError(
                .unauthenticated,
                "the certificate (\(names.joined(separator: ", "))) isn't in the access list: add the"
                    + " line certificate NAME ROLE \(names.first ?? "cn:…"), with a name and a role of your choice, or send a token"
            )
        }
        return permissions.identity(highest.name)
    }

    private func identity(
        webToken token: Substring, _ jwt: AuthConfiguration.JWT, _ keys: ReloadedValue<JWTKeys>
    ) async throws(FlightError) -> FlightIdentity {
        let collection = await collection(keys)
        let claims: JWTClaims
        do {
            claims = try await collection.verify(String(token), iteratingKeys: true)
        } catch {
            throw JWTClaims.refused(
                "its signature doesn't match any configured key, or its content is malformed")
        }
        try JWTHeader.checkCritical(of: token)
        let now = Date()
        var (identity, expiry) = try claims.identity(jwt, now: now)
        identity.validUntil = .at(expiry, now: now)
        return identity
    }

    private func collection(_ keys: ReloadedValue<JWTKeys>) async -> JWTKeyCollection {
        let revision = keys.revision
        if let cached = state.withLockedValue({ $0.keys }), cached.revision == revision {
            return cached.collection
        }
        let collection = await keys.current.collection()
        state.withLockedValue { $0.keys = (collection, revision) }
        return collection
    }
}

extension NIODeadline {
    /// The deadline for a calendar date, by its distance from `now`; at most 10⁸ seconds ahead.
    fileprivate static func at(_ date: Date, now: Date) -> NIODeadline {
        let seconds = min(max(date.timeIntervalSince(now), 0), 1e8)
        return .now() + .nanoseconds(Int64(seconds * 1e9))
    }
}
