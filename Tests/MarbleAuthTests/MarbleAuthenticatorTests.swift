import Foundation
import MarbleFlight
import NIOCore
import TestCertificates
import TestLog
import Testing

@testable import MarbleAuth

@Suite(.timeLimit(.minutes(5)))
struct MarbleAuthenticatorTests: AuthenticatorSuite {
    let directory = Self.newDirectory()

    // MARK: Tokens

    @Test func `a token is known by its hash`() async throws {
        let token = TokenHash.makeToken()
        try await withAuthenticator("token ingest writer \(TokenHash(of: token).text)") {
            #expect(await outcome($0, "Bearer \(token)") == "ingest writer")
            #expect(await outcome($0, "bearer \(token)") == "ingest writer")
            for wrong in ["\(token)x", "", TokenHash.makeToken()] {
                #expect(
                    await outcome($0, "Bearer \(wrong)").hasPrefix("UNAUTHENTICATED: the token"))
            }
        }
    }

    @Test func `nothing, and what can't be read, is refused with what to send`() async throws {
        try await withAuthenticator("") {
            let none = await outcome($0, FlightCredentials())
            #expect(none.contains("credentials are missing: send the header authorization: Bearer"))
            for header in ["Digest x", "Bearer", "Basic !", "Basic YQ"] {
                #expect(await outcome($0, header).contains("can't be read"), "\(header)")
            }
        }
    }

    @Test func `a token ends at its time`() async throws {
        let token = TokenHash.makeToken()
        let other = TokenHash.makeToken()
        let list = """
            # comment
            token old reader \(TokenHash(of: token).text) expires=2020-01-01
            token young reader \(TokenHash(of: other).text) expires=2999-01-01T12:00:00Z
            """
        try await withAuthenticator(list) {
            #expect(await outcome($0, "Bearer \(token)").contains("the token of old has expired"))
            let identity = try await $0.authenticate(
                FlightCredentials(authorization: "Bearer \(other)"))
            #expect(identity.validUntil != nil)
        }
    }

    @Test func `a changed list counts, and a damaged one doesn't`() async throws {
        let first = TokenHash.makeToken()
        let second = TokenHash.makeToken()
        try await withAuthenticator("token a reader \(TokenHash(of: first).text)") {
            authenticator in
            let before = authenticator.revision
            _ = try write("token b admin \(TokenHash(of: second).text)", "access-list")
            try await eventually {
                await outcome(authenticator, "Bearer \(second)") == "b admin"
            }
            #expect(await outcome(authenticator, "Bearer \(first)").hasPrefix("UNAUTHENTICATED"))
            #expect(authenticator.revision != before)
            let seen = authenticator.revision
            _ = try write("token b king x", "access-list")
            _ = try write(
                "token b king x\ntoken c reader \(TokenHash(of: first).text)", "access-list")
            for _ in 0..<10 {
                #expect(await outcome(authenticator, "Bearer \(second)") == "b admin")
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(authenticator.revision == seen)
        }
    }

    // MARK: Nodes

    private func peer(
        _ token: String, _ certificate: String? = nil
    ) -> AuthConfiguration.Peer {
        AuthConfiguration.Peer(
            tokenPath: token, certificatePath: certificate, mustBeKnown: true)
    }

    @Test func `a changed list that doesn't know the node's token stays unused until both fit`()
        async throws
    {
        let tokens = (0..<2).map { _ in TokenHash.makeToken() }
        let lines = tokens.map { "token nodes peer \(TokenHash(of: $0).text)\r\n" }
        let reader = TokenHash.makeToken()
        let readerLine = "token ann reader \(TokenHash(of: reader).text)"
        let token = try write("\u{FEFF}\(tokens[0])\r\n", "peer-token")
        let log = CapturedLog()
        try await withAuthenticator(
            lines[0], logger: log.logger, configure: { $0.peer = peer(token) }
        ) { authenticator in
            #expect(authenticator.peerToken == tokens[0])
            for (index, list) in ["", lines[0].replacing("peer", with: "admin"), lines[1]]
                .enumerated()
            {
                _ = try write(list + readerLine, "access-list")
                try await eventually {
                    log.lines.count(where: {
                        $0.contains("the cluster's nodes would refuse each other")
                    })
                        > index
                }
            }
            #expect(await outcome(authenticator, "Bearer \(tokens[0])") == "nodes peer")
            #expect(await outcome(authenticator, "Bearer \(reader)").hasPrefix("UNAUTHENTICATED"))
            // The list was exchanged first, the token follows.
            _ = try write(tokens[1], "peer-token")
            try await eventually { authenticator.peerToken == tokens[1] }
            #expect(await outcome(authenticator, "Bearer \(reader)") == "ann reader")
        }
    }

    @Test func `a node doesn't start with a list that doesn't know it, and says why`() async throws
    {
        defer { try? FileManager.default.removeItem(at: directory) }
        let authority = try await TestAuthority()
        defer { authority.remove() }
        let certificate = try await authority.issue("node-1").certificatePath
        let token = TokenHash.makeToken()
        let tokenPath = try write(token, "peer-token")
        let hash = TokenHash(of: token).text
        func refusal(_ list: String, _ peer: AuthConfiguration.Peer) throws -> String? {
            let path = try write(list, "access-list")
            do throws(FlightError) {
                _ = try MarbleAuthenticator(
                    configuration: AuthConfiguration(accessListPath: path, peer: peer))
                return nil
            } catch {
                return error.message
            }
        }
        #expect(try refusal("token a peer \(hash)", peer(tokenPath)) == nil)
        #expect(
            try refusal("# none", peer(tokenPath))?.contains("no line with the role peer") == true)
        #expect(
            try refusal("token a peer \(hash) expires=2020-01-01", peer(tokenPath))?
                .contains("has expired") == true)
        let byCertificate = AuthConfiguration.Peer(
            tokenPath: nil, certificatePath: certificate, mustBeKnown: true)
        #expect(try refusal("certificate a peer cn:node-1", byCertificate) == nil)
        #expect(
            try refusal("certificate a writer cn:node-1", byCertificate)?.contains("cn:node-1")
                == true)
        var alone = peer(tokenPath)
        alone.mustBeKnown = false
        #expect(try refusal("", alone) == nil)
        _ = try write("\(token)\n\(token)", "peer-token")
        #expect(try refusal("", alone)?.contains("more than a token") == true)
    }

    // MARK: Users

    /// The hashes of "secret: ü" and "new", with the lowest cost that a node accepts.
    private static let hash =
        "scrypt:10:1:1:c2FsdC1vbmU:va971lyJORB/crkjM5JWMYICXUuXxxh1VsIqrFi2Q0Y"
    private static let newHash =
        "scrypt:10:1:1:c2FsdC10d28:iWub9f+jHI9pw7z013090tcUBmwiWwmALJYTemYm2f0"

    @Test func `a user logs in with a password, and gets a token for it`() async throws {
        try await withAuthenticator("user ann writer \(Self.hash)") { authenticator in
            let right = FlightCredentials.basic(user: "ann", password: "secret: ü")
            #expect(await outcome(authenticator, right) == "ann writer")
            for (user, password) in [("ann", "wrong"), ("bob", "secret: ü"), ("", "")] {
                let wrong = FlightCredentials.basic(user: user, password: password)
                #expect(
                    await outcome(authenticator, wrong)
                        == "UNAUTHENTICATED: the user name or password is incorrect")
            }
            let identity = try await authenticator.authenticate(
                FlightCredentials(authorization: right))
            let token = try #require(try await authenticator.sessionToken(for: identity))
            #expect(await outcome(authenticator, "Bearer \(token)") == "ann writer")
            #expect(await outcome(authenticator, "Bearer \(token)A").contains("log in again"))
            // Another password ends what the old one began.
            _ = try write("user ann writer \(Self.newHash)", "access-list")
            try await eventually {
                await outcome(authenticator, "Bearer \(token)").contains("log in again")
            }
        }
    }

    @Test func `a login is good on all nodes that share a key, and on no other`() async throws {
        let list = "user ann writer \(Self.hash)"
        let key = try write(String(repeating: "k", count: 40), "session-key")
        try await withAuthenticator(list, configure: { $0.sessionKeyPath = key }) { first in
            let token = try #require(
                try await first.sessionToken(for: FlightIdentity(name: "ann", role: .writer)))
            var configuration = AuthConfiguration(
                accessListPath: directory.appending(path: "access-list").path, sessionKeyPath: key)
            let second = try MarbleAuthenticator(configuration: configuration)
            #expect(await outcome(second, "Bearer \(token)") == "ann writer")
            // The same key, from a file that another editor has saved.
            configuration.sessionKeyPath = try write(
                "\u{FEFF}" + String(repeating: "k", count: 40) + "\r\n", "other-key")
            let saved = try MarbleAuthenticator(configuration: configuration)
            #expect(await outcome(saved, "Bearer \(token)") == "ann writer")
            configuration.sessionKeyPath = nil
            let alone = try MarbleAuthenticator(configuration: configuration)
            #expect(await outcome(alone, "Bearer \(token)").contains("auth_session_key_path"))
        }
    }

    @Test func `a login ends when its time is over`() async throws {
        let list = "user ann writer \(Self.hash)"
        let ann = FlightIdentity(name: "ann", role: .writer)
        try await withAuthenticator(list) {
            let token = try #require(try await $0.sessionToken(for: ann))
            let identity = try await $0.authenticate(
                FlightCredentials(authorization: "Bearer \(token)"))
            let end = try #require(identity.validUntil)
            #expect(end > NIODeadline.now() + .hours(7))
            #expect(end <= NIODeadline.now() + .hours(8))
        }
        try await withAuthenticator(list, configure: { $0.sessionLifetime = .seconds(1) }) {
            authenticator in
            let token = try #require(try await authenticator.sessionToken(for: ann))
            try await eventually {
                await outcome(authenticator, "Bearer \(token)").contains("log in again")
            }
        }
    }

    // MARK: Certificates

    @Test func `a certificate is known by its names`() async throws {
        let authority = try await TestAuthority()
        defer { authority.remove() }
        let certificates = try [
            await authority.issue("node", names: ["DNS:Node-1.Example", "IP:127.0.0.1"]),
            await authority.issue("service", names: ["URI:spiffe://example/ingest"]),
            await authority.issue("ann"),
        ].map { try Self.der($0.certificatePath) }
        let list = """
            certificate node-1 peer dns:node-1.example
            certificate ingest writer uri:spiffe://example/ingest
            """
        try await withAuthenticator(list) {
            var outcomes: [String] = []
            for certificate in certificates {
                outcomes.append(
                    await outcome($0, FlightCredentials(clientCertificate: certificate)))
            }
            #expect(outcomes[0] == "node-1 peer")
            #expect(outcomes[1] == "ingest writer")
            #expect(outcomes[2].contains("(dns:localhost, cn:ann) isn't in the access list"))
            // A header says who calls, where there is one.
            let both = FlightCredentials(
                authorization: "Bearer x", clientCertificate: certificates[0])
            #expect(await outcome($0, both).hasPrefix("UNAUTHENTICATED"))
        }
    }

    private static func der(_ path: String) throws -> [UInt8] {
        let text = try String(contentsOfFile: path, encoding: .utf8)
        let lines = text.split(separator: "\n").filter { !$0.hasPrefix("-----") }
        return Array(try #require(Data(base64Encoded: lines.joined())))
    }
}
