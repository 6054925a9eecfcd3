import MarbleJSON
import NIOCore
import Testing

@Suite struct SavedTextTests {
    /// A text as UTF-16, a mark in front.
    private static func utf16(_ text: String, isBigEndian: Bool) -> [UInt8] {
        "\u{FEFF}\(text)".utf16.flatMap { unit in
            let bytes = [UInt8(unit & 0xFF), UInt8(unit >> 8)]
            return isBigEndian ? bytes.reversed() : bytes
        }
    }

    private static let forms: [[UInt8]] = [
        Array("{\"ä\": \"😀\"}\r\n".utf8), Array("\u{FEFF}{\"ä\": \"😀\"}".utf8),
        utf16("{\"ä\": \"😀\"}\r\n", isBigEndian: false),
        utf16("{\"ä\": \"😀\"}", isBigEndian: true),
    ]

    @Test(arguments: forms)
    func `text is read in each encoding that editors save`(bytes: [UInt8]) throws {
        #expect(SavedText.trimmed(try SavedText.text(bytes)) == "{\"ä\": \"😀\"}")
        let buffer = ByteBuffer(bytes: bytes)
        #expect(
            try JSONValue(parsing: buffer, subject: "it")
                == .object([JSONMember("ä", .string("😀"))]))
        let members = try JSONValue.memberTexts(buffer, subject: "it")
        #expect(members.map { String(buffer: $0.text) } == ["\"😀\""])
    }

    @Test(
        arguments: [
            ([0xFF, 0xFE, 0x7B], "UTF-16 byte order mark"),  // half a unit
            ([0xFF, 0xFE, 0x00, 0xD8], "UTF-16 byte order mark"),  // half a surrogate pair
            ([0xFF, 0xFE, 0, 0, 0x7B, 0, 0, 0], "UTF-16 byte order mark"),  // UTF-32
            ([0x7B, 0, 0x7D, 0], "NUL bytes"), ([0, 0x7B, 0, 0x7D], "NUL bytes"),
            ([0x7B, 0xE4, 0x7D], "isn't UTF-8"),
        ] as [([UInt8], String)])
    func `what can't be decoded is named, with what to do`(bytes: [UInt8], flaw: String) {
        let error = #expect(throws: SavedText.Flaw.self) { try SavedText.text(bytes) }
        #expect(error?.message.contains(flaw) == true, "\(error?.message ?? "")")
        #expect(error?.message.hasSuffix("save it as UTF-8") == true)
    }

    @Test func `short texts are what they are`() throws {
        for text in ["", "a", "\u{FEFF}"] {
            #expect(try SavedText.text(Array(text.utf8)) == text.trimmingPrefix("\u{FEFF}"))
        }
    }

    @Test func `blanks around a value don't count, those in it do`() {
        #expect(SavedText.trimmed("\u{FEFF} a b\t\r\n") == "a b")
        #expect(SavedText.trimmed(" \r\n") == "")
        #expect(SavedText.trimmed("") == "")
    }

    @Test func `a flaw of a long text is found by its line`() {
        let error = #expect(throws: JSONError.self) {
            try JSONValue(parsing: ByteBuffer(string: "{\r\n\"a\": 1,\r\n}"), subject: "it")
        }
        #expect(error?.message.contains("line 3") == true, "\(error?.message ?? "")")
    }

    @Test func `nothing but blanks is an object without members`() throws {
        for text in ["", "\r\n", " \t\n"] {
            let reader = try JSONObjectReader(text: ByteBuffer(string: text), subject: "it")
            #expect(throws: Never.self) { try reader.finish() }
        }
    }
}
