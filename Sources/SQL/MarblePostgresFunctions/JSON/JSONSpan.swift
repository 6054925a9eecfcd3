internal import MarblePostgresValues

/// The text of one JSON value, whose parts are found without building a tree.
///
/// It doesn't validate the text, because DuckDB has done so. An invalid text has arbitrary parts.
struct JSONSpan {
    enum Kind: String { case null, string, number, boolean, array, object }

    /// Iterates over the items of an array, or the members of an object. The key of an item is empty.
    struct Parts: Sequence, IteratorProtocol {
        fileprivate let bytes: UnsafeRawBufferPointer
        fileprivate var position: Int = 1

        @inline(__always)
        mutating func next() -> (key: JSONSpan, value: JSONSpan)? {
            let first: JSONSpan? = take()
            guard let first, bytes[0] == UInt8(ascii: "{") else {
                return first.map { (JSONSpan(exactly: .init(start: nil, count: 0)), $0) }
            }
            return take().map { (first, $0) }
        }

        /// Takes the next key or value. The last byte is the closing bracket.
        @inline(__always)
        private mutating func take() -> JSONSpan? {
            guard let base = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self) else {
                return nil
            }
            let end: Int = bytes.count &- 1
            var index: Int = position
            while index < end, base[index] <= 0x20 || base[index] == 0x2C || base[index] == 0x3A {
                index &+= 1
            }
            guard index < end else { return nil }
            let start: Int = index
            var depth: Int = 0
            repeat {
                let byte: UInt8 = base[index]
                index &+= 1
                if byte == UInt8(ascii: "\"") {
                    index = Self.afterString(at: index, in: base, end: end)
                } else if byte | 0x20 == UInt8(ascii: "{") {
                    depth &+= 1
                } else if byte | 0x20 == UInt8(ascii: "}") {
                    depth &-= 1
                } else if depth == 0 {
                    while index < end, base[index] > 0x20, base[index] != 0x2C { index &+= 1 }
                }
            } while depth > 0 && index < end
            position = Swift.min(index, end)
            return JSONSpan(exactly: .init(start: base + start, count: position &- start))
        }

        /// Returns the position after a string's closing quote. It tests eight bytes at once.
        @inline(__always)
        private static func afterString(at start: Int, in base: UnsafePointer<UInt8>, end: Int)
            -> Int
        {
            let ones: UInt64 = 0x0101_0101_0101_0101
            var index: Int = start
            while index < end {
                if index &+ 7 <= end {
                    let word: UInt64 = UnsafeRawPointer(base + index).loadUnaligned(as: UInt64.self)
                        .littleEndian
                    let (quotes, escapes): (UInt64, UInt64) = (
                        word ^ (ones &* 0x22), word ^ (ones &* 0x5C)
                    )
                    let found: UInt64 =
                        ((quotes &- ones) | (escapes &- ones)) & ~word & (ones &* 0x80)
                    if found == 0 {
                        index &+= 8
                        continue
                    }
                    index &+= found.trailingZeroBitCount >> 3
                }
                if base[index] == UInt8(ascii: "\"") { break }
                if base[index] == UInt8(ascii: "\\") { index &+= 1 }
                index &+= 1
            }
            return index &+ 1
        }
    }

    let bytes: UnsafeRawBufferPointer

    init(_ text: UnsafeRawBufferPointer) {
        var (start, end): (Int, Int) = (0, text.count)
        while start < end, text[start] <= 0x20 { start += 1 }
        while start < end, text[end - 1] <= 0x20 { end -= 1 }
        bytes = UnsafeRawBufferPointer(rebasing: text[start..<end])
    }

    private init(exactly bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    var kind: Kind {
        switch Unicode.Scalar(bytes.first ?? 0) {
        case "\"": .string
        case "{": .object
        case "[": .array
        case "n": .null
        case "t", "f": .boolean
        default: .number
        }
    }

    var isScalar: Bool { kind != .array && kind != .object }
    var parts: Parts { Parts(bytes: bytes, position: isScalar ? bytes.count : 1) }
    var count: Int { parts.reduce(0) { count, _ in count + 1 } }

    /// The bytes between the quotes of a string.
    private var content: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(
            start: bytes.baseAddress?.advanced(by: 1), count: max(bytes.count - 2, 0))
    }

    /// Passes the characters of a string to `body`.
    @inline(__always)
    func withString<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) throws -> Value {
        guard bytes.count > 1, bytes.last == UInt8(ascii: "\"") else { throw JSONValue.invalid }
        return try JSONString(escaped: content).withBytes(body)
    }

    /// Whether this is a string with the given characters.
    @inline(__always)
    func spells(_ text: UnsafeRawBufferPointer) throws -> Bool {
        guard kind == .string, bytes.count >= text.count + 2 else { return false }
        // Up to its first escape, a string is spelled as it is.
        for index in 0..<bytes.count - 2 {
            let byte: UInt8 = bytes[index + 1]
            if byte == UInt8(ascii: "\\") { return try withString { $0.elementsEqual(text) } }
            guard index < text.count, byte == text[index] else { return false }
        }
        return true
    }

    /// Of several members with the same key, the last one counts.
    func member(_ key: UnsafeRawBufferPointer) throws -> JSONSpan? {
        guard kind == .object else { return nil }
        var found: JSONSpan?
        for part in parts where try part.key.spells(key) { found = part.value }
        return found
    }

    /// A negative index counts from the end.
    func item(_ index: Int) -> JSONSpan? {
        guard kind == .array else { return nil }
        let index: Int = index < 0 ? index + count : index
        return parts.enumerated().first { $0.offset == index }?.element.value
    }

    /// Follows an array of keys and indexes, which are all strings.
    func value(at path: JSONSpan) throws -> JSONSpan? {
        var value: JSONSpan = self
        for (depth, (_, step)) in path.parts.enumerated() {
            guard depth < JSONValue.depthMax else { throw JSONValue.tooDeep }
            guard step.kind == .string,
                let next = try step.withString({
                    try value.kind == .array ? Self.index($0).flatMap(value.item) : value.member($0)
                })
            else { return nil }
            value = next
        }
        return value
    }

    /// Reads a step of a path as an index.
    static func index(_ step: UnsafeRawBufferPointer) -> Int? {
        Int32(String(decoding: step.drop { $0 == 0x20 || $0 &- 9 < 5 }, as: UTF8.self)).map(
            Int.init)
    }

    /// Whether this is an object with a key, an array with such a string, or that string.
    func has(_ key: UnsafeRawBufferPointer) throws -> Bool {
        if isScalar { return try spells(key) }
        return try parts.contains { try (kind == .object ? $0.key : $0.value).spells(key) }
    }

    /// Writes the value as PostgreSQL prints a `jsonb`.
    func writeNormalized(to text: inout ValueWriter) throws {
        if kind == .number, bytes.allSatisfy({ $0 &- 0x30 < 10 }) { return text.write(bytes) }
        try JSONValue(bytes).write(to: &text)
    }
}
