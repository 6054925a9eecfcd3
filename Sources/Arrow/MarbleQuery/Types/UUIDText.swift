/// The spellings of a UUID. The canonical one has 36 lowercase characters.
package enum UUIDText {
    private static let hyphen = UInt8(ascii: "-")
    private static let digits: [UInt8] = Array("0123456789abcdef".utf8)

    /// The canonical spelling of 32 hexadecimal digits with any hyphens, optionally in braces, as DuckDB reads them; else nil.
    package static func canonical(_ text: String) -> String? {
        var bytes: ArraySlice<UInt8> = Array(text.utf8)[...]
        if bytes.first == UInt8(ascii: "{"), bytes.last == UInt8(ascii: "}") {
            bytes = bytes.dropFirst().dropLast()
        }
        let lowercase: [UInt8] = bytes.filter { $0 != hyphen }.map {
            (UInt8(ascii: "A")...UInt8(ascii: "F")).contains($0) ? $0 | 0x20 : $0
        }
        return lowercase.count == 32 && lowercase.allSatisfy(isDigit) ? grouped(lowercase) : nil
    }

    /// The canonical spelling of 16 bytes.
    package static func canonical(bytes: [UInt8]) -> String {
        grouped(bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] })
    }

    /// Whether bytes are a canonical spelling.
    package static func isCanonical(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard bytes.count == 36 else { return false }
        for position in 0..<36 {
            let isGap: Bool = position == 8 || position == 13 || position == 18 || position == 23
            guard isGap ? bytes[position] == hyphen : isDigit(bytes[position]) else { return false }
        }
        return true
    }

    private static func isDigit(_ byte: UInt8) -> Bool {
        byte &- UInt8(ascii: "0") < 10 || byte &- UInt8(ascii: "a") < 6
    }

    private static func grouped(_ digits: [UInt8]) -> String {
        var text: [UInt8] = digits
        for position in [20, 16, 12, 8] { text.insert(hyphen, at: position) }
        return String(decoding: text, as: UTF8.self)
    }
}
