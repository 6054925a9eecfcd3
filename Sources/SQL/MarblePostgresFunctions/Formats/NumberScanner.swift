internal import MarblePostgresValues

/// Reads a number by a pattern. Each position of the pattern consumes a character, even one that is no digit.
struct NumberScanner {
    private let pattern: NumberPattern
    private var reader: ValueReader
    private var isNegative: Bool?
    private var digits: [UInt8] = []
    /// This is nil before the point.
    private var fractionCount: Int?

    init(_ text: UnsafeRawBufferPointer, _ pattern: NumberPattern) {
        (reader, self.pattern) = (ValueReader(text), pattern)
    }

    /// Writes the number as a decimal.
    mutating func read(into text: inout ValueWriter) throws {
        for item in pattern.items where !reader.isAtEnd {
            switch item {
            case .digit, .point: readPosition(allowsSign: item == .digit && digits.isEmpty)
            case .comma: if pattern.isPadded { _ = reader.skip(",") }
            case .minus where reader.skip("-"), .sign where reader.skip("-"): isNegative = true
            case .plus where reader.skip("+"), .sign where reader.skip("+"): isNegative = false
            case .currency, .minus, .plus, .sign:
                if !reader.next.isNumeral, !".,+-".utf8.contains(reader.next) {
                    reader.skipCharacter()
                }
            case .anchoredSign, .brackets: break
            case .byte(let byte): if byte & 0xC0 != 0x80 { reader.skipCharacter() }
            }
        }
        guard !digits.isEmpty else { throw ValueFlaw.malformed }
        let wholeCount: Int = digits.count - (fractionCount ?? 0)
        guard
            digits.prefix(wholeCount).drop(while: { $0 == 0x30 }).count <= pattern.wholeCount
        else { throw ValueFlaw.outOfRange }
        text.write(isNegative == true ? "-0" : "0")
        digits.insert(0x2E, at: wholeCount)
        digits.withUnsafeBytes { text.write($0) }
    }

    private mutating func readPosition(allowsSign: Bool) {
        _ = reader.skip(" ")
        if allowsSign, isNegative == nil {
            if reader.skip("-") || pattern.signItem == .brackets && reader.skip("<") {
                isNegative = true
            } else if reader.skip("+") {
                isNegative = false
            }
        }
        guard let byte = try? reader.take(1).first else { return }
        var isPart: Bool = true
        if byte.isNumeral {
            guard fractionCount != pattern.fractionCount else { return }
            digits.append(byte)
            fractionCount? += 1
        } else if byte == 0x2E, pattern.hasPoint, fractionCount == nil {
            fractionCount = 0
        } else {
            isPart = false
        }
        guard isNegative == nil, !digits.isEmpty else { return }
        if isPart, pattern.signItem == .anchoredSign {
            isNegative = reader.skip("-") ? true : reader.skip("+") ? false : nil
        } else if byte == 0x2D || byte == 0x2B,
            pattern.signItem == .minus || pattern.signItem == .sign || pattern.items.last == .plus
        {
            isNegative = byte == 0x2D
        }
    }
}
