import Foundation
import MarbleFlight
import Testing

@testable import MarbleAuth

struct AccessListTests {
    private func refusal(_ text: String) -> String? {
        do throws(FlightError) {
            _ = try AccessList(text, path: "list")
            return nil
        } catch {
            return error.message
        }
    }

    @Test(arguments: [
        ("token a reader", "a line must have"),
        ("king a reader sha256:00", "\"king\" is not a valid kind"),
        (
            "token a king sha256:00",
            "there is no role \"king\"; there are reader, writer, admin, peer"
        ),
        ("token a reader sha256:00", "64 hexadecimal digits"),
        ("token a reader md5:00", "64 hexadecimal digits"),
        ("user a reader secret", "must be a hash from marble password"),
        (
            "user a reader scrypt:30:8:1:AAAAAAAAAAAAAAAA:AAAA",
            "must be a hash from marble password"
        ),
        ("certificate a reader node", "must be dns:NAME"),
        ("certificate a reader dns:", "must be dns:"),
        (
            "certificate a peer dns:x\ncertificate b peer dns:X",
            "list, line 2: dns:X is listed twice"
        ),
    ])
    func `a line that makes no sense is named`(text: String, reason: String) {
        let message = refusal(text)
        #expect(message?.hasPrefix("list, line ") == true)
        #expect(message?.contains(reason) == true, "\(message ?? "none")")
    }

    @Test func `an option of a token that isn't one is named`() {
        let hash = TokenHash(of: "x").text
        for option in [
            "expires=soon", "expires=2030-13-01", "until=2030-01-01", "expires=2027-02-30",
            "expires=2030-01-31T25:00:00Z", "expires=2030-01-31T12:60:00Z", "expires=2030-01-31T",
            "expires=",
        ] {
            #expect(refusal("token a reader \(hash) \(option)")?.contains(option) == true)
        }
        #expect(
            refusal("token a reader \(hash)\ntoken b reader \(hash)")?.contains("twice") == true)
    }

    @Test(arguments: [
        ("2030-01-31", 1_896_048_000), ("2028-02-29", 1_835_395_200),
        ("2030-01-31T12:00:00Z", 1_896_091_200), ("2030-01-31T12:00:00+02:00", 1_896_084_000),
        ("2030-01-31T24:00:00Z", 1_896_134_400), ("2030-1-31", 1_896_048_000),
    ])
    func `a date is a day or a point in time`(text: String, seconds: Double) {
        #expect(AccessList.date(text)?.timeIntervalSince1970 == seconds)
    }

    @Test func `comments, empty lines and spaces don't count`() throws {
        let hash = TokenHash(of: "x").text
        let list = try AccessList("\n# all\n\n   token\ta   reader  \(hash)  \n#\n", path: "list")
        #expect(list.token(TokenHash(of: "x"))?.name == "a")
        #expect(list.token(TokenHash(of: "y")) == nil)
    }

    @Test(arguments: ["\n", "\r\n", "\r"])
    func `a line ends in whichever way its editor ends lines`(end: String) throws {
        let hashes = ["x", "y"].map { TokenHash(of: $0).text }
        let lines = [
            "\u{FEFF}# who may call", "token a reader \(hashes[0])", "",
            "token b peer \(hashes[1])",
        ]
        let list = try AccessList(lines.joined(separator: end), path: "list")
        #expect(list.tokens.map(\.name) == ["a", "b"])
        #expect(
            refusal((lines + ["king"]).joined(separator: end))?.hasPrefix("list, line 5") == true)
    }

    @Test func `a list that was joined of files with marks is read`() throws {
        let list = try AccessList(
            "# a\n\u{FEFF}token\u{A0}a reader \(TokenHash(of: "x").text)", path: "list")
        #expect(list.tokens.map(\.name) == ["a"])
    }

    @Test(arguments: [
        ("", ""), ("# a", "\n"), ("# a\n", ""), ("# a\r\n# b", "\r\n"), ("# a\r\n", ""),
        ("# a\r# b", "\r"),
    ])
    func `a line is added as a line of its own`(content: String, before: String) throws {
        let path = FileManager.default.temporaryDirectory.appending(
            path: "list-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(at: path) }
        try Data(content.utf8).write(to: path)
        let line = "token a reader \(TokenHash(of: "x").text)"
        let end = ["\r\n", "\r"].first(where: { content.contains($0) }) ?? "\n"
        let addition = String(
            decoding: try AccessListText.addition(of: line, to: path.path), as: UTF8.self)
        #expect(addition == before + line + end)
        try Data((content + addition).utf8).write(to: path)
        let error = #expect(throws: FlightError.self) {
            try AccessListText.addition(of: line, to: path.path)
        }
        #expect(error?.message.contains("this token is listed twice") == true)
    }

    @Test func `a password's hash is salted, and says what it was made with`() throws {
        let hash = try PasswordHash(of: "secret")
        #expect(hash.text.hasPrefix("scrypt:14:8:1:"))
        #expect(try PasswordHash(of: "secret") != hash)
        let read = try #require(PasswordHash(hash.text))
        #expect(read.matches("secret"))
        #expect(!read.matches("Secret"))
    }

    @Test func `the hash for unknown users has the cost of a new password`() {
        let decoy = PasswordHash.random()
        #expect(decoy.text.hasPrefix("scrypt:14:8:1:"))
        #expect(PasswordHash(decoy.text) == decoy)
        #expect(decoy != PasswordHash.random())
    }

    @Test func `scrypt is the one of RFC 7914`() throws {
        // The third test vector of section 12; the first 32 of its bytes don't depend on how many follow.
        let hash = PasswordHash(
            "scrypt:14:8:1:U29kaXVtQ2hsb3JpZGU:cCO9yzr9c0hGHAbNgf046/2o+7qQT44+qbVD9lRdofI")
        #expect(hash?.matches("pleaseletmein") == true)
    }
}
