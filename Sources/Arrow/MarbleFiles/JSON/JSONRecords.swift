internal import MarbleArrow

/// Finds the records of a JSON text: the values of JSON Lines, or the items of one top-level array. It does no I/O.
struct JSONRecords: Sendable {
    /// Whether the text is one array of records.
    let isArray: Bool

    /// The end of the last complete record in `bytes`, of at most `countMax`; 0 if there is none.
    ///
    /// Only strings and brackets are examined, so that one thread can divide a file for many that parse its parts.
    /// Unlike `JSONTokens`, it continues after malformed text.
    func end(of bytes: Bytes, isEnd: Bool, countMax: Int) -> Int {
        var (position, end, depth, count) = (0, 0, 0, 0)
        while position < bytes.count {
            let byte = bytes[position]
            position &+= 1
            switch byte {
            case 0x22:
                // A line end in a string is an error, which the parser reports.
                while position < bytes.count, bytes[position] != 0x22, bytes[position] != 0x0A {
                    position &+= bytes[position] == 0x5C ? 2 : 1
                }
                position &+= 1
            case 0x5B, 0x7B: depth &+= 1
            case 0x5D, 0x7D: depth &-= 1
            case isArray ? 0x2C : 0x0A:
                guard depth == 0 else { continue }
                (end, count) = (position, count + 1)
                if count >= countMax { return end }
            default: break
            }
        }
        return isEnd ? bytes.count : end
    }

    /// Calls `body` with the members of each record. A record that is not an object has the one member `json`.
    ///
    /// - Returns: whether the bytes contain the end of the top-level array.
    /// - Throws: `TextFlaw`.
    func forEach(
        in chunk: Bytes, at offset: Int,
        _ body: (_ members: [(key: Bytes, value: Bytes)], _ offset: Int) throws -> Void
    ) throws -> Bool {
        // The parser needs a byte after a final number.
        guard chunk.last.map({ $0.isDigit || $0.isLetter }) != true else {
            return try (Array(chunk) + [0x0A]).withUnsafeBytes {
                try forEach(in: $0, at: offset, body)
            }
        }
        var tokens = JSONTokens(chunk)
        var members: [(key: Bytes, value: Bytes)] = []
        func flaw(_ message: String, at position: Int) -> TextFlaw {
            TextFlaw(offset: offset + position, message: "\(message); correct the JSON")
        }
        while true {
            if isArray, tokens.take("]") {
                tokens.skipBlanks()
                guard tokens.byte == nil else {
                    throw flaw("text follows the array of rows", at: tokens.position)
                }
                return true
            }
            tokens.skipBlanks()
            guard let first = tokens.byte else { return false }
            let start = tokens.position
            members.removeAll(keepingCapacity: true)
            do throws(JSONTokens.Flaw) {
                if first == 0x7B {
                    try tokens.takeObject(depth: 0) {
                        members.append((chunk.part($0), chunk.part($1)))
                    }
                } else {
                    try tokens.takeValue(depth: 0)
                    members.append((Self.valueKey, chunk.part(start..<tokens.position)))
                }
            } catch {
                switch error {
                case .incomplete: throw flaw("the value that begins here is incomplete", at: start)
                case .malformed(let position, let message): throw flaw(message, at: position)
                }
            }
            try body(members, offset + start)
            if isArray, !tokens.take(","), tokens.byte != 0x5D, tokens.byte != nil {
                throw flaw("a comma or a closing bracket was expected", at: tokens.position)
            }
        }
    }

    private static var valueKey: Bytes {
        let key: StaticString = "json"
        return Bytes(start: key.utf8Start, count: key.utf8CodeUnitCount)
    }
}

/// The parts of JSON values whose syntax has been checked.
enum JSONValues {
    /// The content of a string, which is given without its quotes.
    static func content(_ string: Bytes) throws(ValueFlaw) -> [UInt8] {
        guard let content = JSONText.unescaped(string) else {
            throw ValueFlaw(
                message: "has \(string.shown), with an invalid escape; correct the JSON")
        }
        return content
    }

    static func members(_ object: Bytes) throws(ValueFlaw) -> [(key: [UInt8], value: Bytes)] {
        var tokens = JSONTokens(object)
        var ranges: [(key: Range<Int>, value: Range<Int>)] = []
        try? tokens.takeObject(depth: 0) { ranges.append(($0, $1)) }
        var members: [(key: [UInt8], value: Bytes)] = []
        for (key, value) in ranges {
            members.append((try content(object.part(key)), object.part(value)))
        }
        return members
    }

    static func items(_ array: Bytes) -> [Bytes] {
        var tokens = JSONTokens(array)
        var items: [Bytes] = []
        try? tokens.takeArray(depth: 0) { items.append(array.part($0)) }
        return items
    }

    static func duplicate(_ key: [UInt8]) -> ValueFlaw {
        let name = String(decoding: key, as: UTF8.self).quoted
        return ValueFlaw(message: "has the key \(name) twice in one object; remove one")
    }
}
