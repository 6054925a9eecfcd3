internal import MarbleArrow
package import NIOCore

extension JSONValue {
    /// Reads a JSON text, which may have a byte-order mark (``SavedText``). `subject` names it in messages:
    /// "the ticket", "app_metadata".
    /// Throws that says where the text stops being JSON; a key that stands twice in
    /// an object, and anything behind the value, is an error.
    package init(parsing buffer: ByteBuffer, subject: String, depthMax: Int? = nil)
        throws(JSONError)
    {
        self = try buffer.withoutMark(subject).withJSONBytes {
            (bytes) throws(JSONError) -> JSONValue in
            var parser = JSONParser(bytes: bytes, subject: subject)
            if let depthMax { parser.depthMax = depthMax }
            return try parser.parse()
        }
    }
}

extension JSONValue {
    /// Whether a text is JSON as it stands, so that it can be a part of another one.
    package static func isJSON(_ buffer: ByteBuffer) -> Bool {
        let value = try? buffer.withJSONBytes { (bytes) throws(JSONError) -> JSONValue in
            var parser = JSONParser(bytes: bytes, subject: "the text")
            return try parser.parse()
        }
        return value != nil
    }

    /// Reads the text of an object into its members' keys and texts, in order. The texts are slices of
    /// `buffer` where that is UTF-8, each checked to be JSON. Throws as `init(parsing:subject:)` does, and if
    /// the text is of no object.
    package static func memberTexts(
        _ buffer: ByteBuffer, subject: String
    ) throws(JSONError) -> [(key: String, text: ByteBuffer)] {
        let buffer = try buffer.withoutMark(subject)
        let places = try buffer.withJSONBytes { bytes throws(JSONError) in
            var parser = JSONParser(bytes: bytes, subject: subject)
            return try parser.parseMemberPlaces()
        }
        return places.map { key, place in
            let start = buffer.readerIndex + place.lowerBound
            return (key, buffer.getSlice(at: start, length: place.count) ?? ByteBuffer())
        }
    }
}

extension ByteBuffer {
    fileprivate func withoutMark(_ subject: String) throws(JSONError) -> ByteBuffer {
        let converted = try withJSONBytes { (bytes) throws(JSONError) -> [UInt8]? in
            do throws(SavedText.Flaw) {
                return try SavedText.converted(bytes)
            } catch {
                throw JSONError("\(subject) \(error.message)")
            }
        }
        guard let converted else { return self }
        return ByteBuffer(bytes: converted)
    }

    fileprivate func withJSONBytes<Result>(
        _ body: (UnsafeRawBufferPointer) throws(JSONError) -> Result
    ) throws(JSONError) -> Result {
        var result: Swift.Result<Result, JSONError>?
        withUnsafeReadableBytes { bytes in
            do throws(JSONError) {
                result = .success(try body(bytes))
            } catch {
                result = .failure(error)
            }
        }
        guard let result else { throw JSONError("the buffer provided no bytes") }
        return try result.get()
    }
}

/// Builds values by recursive descent. It accepts only RFC 8259, without duplicate keys.
private struct JSONParser {
    var depthMax: Int = 32

    private let subject: String
    private var tokens: JSONTokens

    init(bytes: UnsafeRawBufferPointer, subject: String) {
        tokens = JSONTokens(bytes)
        self.subject = subject
    }

    mutating func parse() throws(JSONError) -> JSONValue {
        let value = try parseValue(depth: 0)
        try finish()
        return value
    }

    /// The members of the one object that the text is, with where their values' texts are.
    mutating func parseMemberPlaces() throws(JSONError) -> [(String, Range<Int>)] {
        guard tokens.take("{") else { throw failure("an object is expected") }
        var places: [(String, Range<Int>)] = []
        _ = try parseMembers(depth: 0) { key, place in places.append((key, place)) }
        try finish()
        return places
    }

    private mutating func finish() throws(JSONError) {
        tokens.skipBlanks()
        guard tokens.byte == nil else { throw failure("unexpected text after the value") }
    }

    private func failure(_ what: String) -> JSONError {
        let position: Int = tokens.position
        let line = 1 + tokens.bytes.prefix(position).count(where: { $0 == 0x0A })
        let place = line > 1 ? "line \(line), byte \(position)" : "byte \(position)"
        return JSONError("\(subject) is not valid JSON: \(what) at \(place)")
    }

    private mutating func parseValue(depth: Int) throws(JSONError) -> JSONValue {
        guard depth < depthMax else { throw failure("too deeply nested") }
        if tokens.take("{") { return try parseMembers(depth: depth) }
        if tokens.take("[") { return try parseItems(depth: depth) }
        switch tokens.byte {
        case UInt8(ascii: "\""): return .string(try parseString())
        case UInt8(ascii: "t"): return try parseWord("true", .bool(true))
        case UInt8(ascii: "f"): return try parseWord("false", .bool(false))
        case UInt8(ascii: "n"): return try parseWord("null", .null)
        case nil: throw failure("unexpected end of input")
        default: return try parseNumber()
        }
    }

    private mutating func parseWord(
        _ word: StaticString, _ value: JSONValue
    ) throws(JSONError) -> JSONValue {
        guard tokens.take(word: word) else { throw failure("an unknown word") }
        return value
    }

    /// Parses the rest of an object, after its opening brace.
    private mutating func parseMembers(
        depth: Int, eachPlace: (String, Range<Int>) -> Void = { _, _ in }
    ) throws(JSONError) -> JSONValue {
        var members: [JSONMember] = []
        if tokens.take("}") { return .object(members) }
        while true {
            tokens.skipBlanks()
            guard tokens.byte == UInt8(ascii: "\"") else {
                throw failure("a key in quotes is missing")
            }
            let key = try parseString()
            guard members.count < 1024 else { throw failure("an object has too many keys") }
            guard !members.contains(where: { $0.key == key }) else {
                throw failure("the key \"\(key)\" occurs twice")
            }
            guard tokens.take(":") else { throw failure("a colon is missing") }
            tokens.skipBlanks()
            let start = tokens.position
            members.append(JSONMember(key, try parseValue(depth: depth + 1)))
            eachPlace(key, start..<tokens.position)
            if tokens.take("}") { return .object(members) }
            guard tokens.take(",") else { throw failure("a comma or brace is missing") }
        }
    }

    /// Parses the rest of an array, after its opening bracket.
    private mutating func parseItems(depth: Int) throws(JSONError) -> JSONValue {
        var values: [JSONValue] = []
        if tokens.take("]") { return .array(values) }
        while true {
            values.append(try parseValue(depth: depth + 1))
            if tokens.take("]") { return .array(values) }
            guard tokens.take(",") else { throw failure("a comma or bracket is missing") }
        }
    }

    private mutating func parseString() throws(JSONError) -> String {
        let range: Range<Int>
        do throws(JSONTokens.Flaw) {
            range = try tokens.takeString(checkingEscapes: true)
        } catch {
            guard case .malformed(_, let message) = error else {
                throw failure("unterminated string")
            }
            throw failure(message)
        }
        let content = UnsafeRawBufferPointer(rebasing: tokens.bytes[range])
        // Most strings have no escapes, and those with rows in base64 are long.
        let text: [UInt8]? =
            content.contains(UInt8(ascii: "\\")) ? JSONText.unescaped(content) : Array(content)
        guard let text, let string = String(validating: text, as: UTF8.self) else {
            throw failure("invalid UTF-8 in the string that ends")
        }
        return string
    }

    private mutating func parseNumber() throws(JSONError) -> JSONValue {
        let start = tokens.position
        guard tokens.takeNumber() else {
            throw failure(tokens.position == start ? "a value is expected" : "a digit is missing")
        }
        guard tokens.byte?.isDigit != true else { throw failure("a number has a leading zero") }
        let digits = tokens.bytes[start..<tokens.position]
        let isWhole = digits.dropFirst().allSatisfy { $0.isDigit }
        let text = String(decoding: digits, as: UTF8.self)
        if isWhole, let integer = Int64(text) { return .integer(integer) }
        guard let number = Double(text), number.isFinite else {
            throw failure("number out of range")
        }
        return isWhole ? .largeInteger(text) : .number(number)
    }
}
