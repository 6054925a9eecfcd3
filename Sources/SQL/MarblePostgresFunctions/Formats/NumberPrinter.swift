internal import MarblePostgresValues

/// Prints a number by a pattern.
struct NumberPrinter {
    private let pattern: NumberPattern
    private var isNegative: Bool = false
    /// These are the characters of the digits, without leading zeros except for a single one.
    private var whole: [UInt8] = []
    private var fraction: [UInt8] = []

    private static let zero: UInt8 = 0x30

    init(_ pattern: NumberPattern) { self.pattern = pattern }

    /// Takes an integer or decimal as DuckDB prints it, and rounds a tie away from zero.
    mutating func set(decimal text: UnsafeRawBufferPointer) throws {
        let digits = text.dropFirst(text.first == 0x2D ? 1 : 0)
        let point: Int = digits.firstIndex(of: 0x2E) ?? digits.endIndex
        let decimals = digits[point...].dropFirst()
        guard digits[..<point].allSatisfy(\.isNumeral), decimals.allSatisfy(\.isNumeral) else {
            throw ValueFlaw.malformed
        }
        whole.replaceSubrange(0..., with: digits[..<point])
        if whole.isEmpty { whole.append(Self.zero) }
        fraction.replaceSubrange(0..., with: decimals.prefix(pattern.fractionCount))
        fraction += repeatElement(Self.zero, count: pattern.fractionCount - fraction.count)
        if decimals.dropFirst(pattern.fractionCount).first ?? 0 >= 0x35,
            Self.increment(&fraction), Self.increment(&whole)
        {
            whole.insert(0x31, at: 0)
        }
        isNegative =
            text.first == 0x2D
            && (whole.contains { $0 != Self.zero } || fraction.contains { $0 != Self.zero })
    }

    /// Returns the carry.
    private static func increment(_ digits: inout [UInt8]) -> Bool {
        for index in digits.indices.reversed() {
            digits[index] = digits[index] == 0x39 ? zero : digits[index] + 1
            if digits[index] != zero { return false }
        }
        return true
    }

    /// Takes a float, which gets no decimals beyond its significant digits. Its exact binary value is rounded.
    mutating func set(float value: Double, significantCount: Int) throws {
        guard let rounded = UInt128(exactly: value.magnitude.rounded(.toNearestOrEven)) else {
            throw FunctionError("to_char supports only finite numbers of at most 38 digits")
        }
        let count: Int = min(
            pattern.fractionCount, max(min(significantCount, 15) - String(rounded).utf8.count, 0))
        var units: UInt128 = rounded
        if count > 0, value.magnitude > 1e-20 {
            let shift: Int = 52 - value.exponent
            var scaled = UInt128(value.significandBitPattern | 1 << 52)
            for _ in 0..<count { scaled *= 10 }
            // A tie goes to the even number.
            units = (scaled + (1 << (shift - 1)) - 1 + (scaled >> shift & 1)) >> shift
        }
        var digits: [UInt8] = Array(String(units).utf8)
        digits.insert(
            contentsOf: repeatElement(Self.zero, count: max(count + 1 - digits.count, 0)), at: 0)
        (whole, fraction) = (digits.dropLast(count), digits.suffix(count))
        isNegative = value.sign == .minus
    }

    mutating func write(to text: inout ValueWriter) {
        let overflows: Bool = whole.count > pattern.wholeCount
        if overflows {
            whole = Array(repeating: 0x23, count: pattern.wholeCount)
            fraction = fraction.map { _ in 0x23 }
        }
        let hasFraction: Bool = !fraction.isEmpty || overflows && pattern.hasPoint
        let end: Int = pattern.wholeCount + (hasFraction ? 1 + fraction.count : 0)
        while !pattern.isPadded, fraction.count > pattern.fractionCountMin,
            fraction.last == Self.zero
        {
            fraction.removeLast()
        }
        let blankCount: Int = pattern.wholeCount - whole.count
        // A zero before the decimals is omitted, unless the pattern asks for it.
        let omitsZero: Bool = pattern.firstZero == nil && whole == [Self.zero] && !fraction.isEmpty
        let first: Int = omitsZero ? pattern.wholeCount : min(blankCount, pattern.firstZero ?? .max)
        let last: Int = pattern.wholeCount + (hasFraction ? fraction.count : -1)
        // The point has a position among the digits.
        var (position, followsDigit): (Int, Bool) = (0, false)
        for item in pattern.items {
            switch item {
            case .digit, .point:
                // The text ends early if the pattern demands a point or decimals that the number lacks.
                if position >= end,
                    pattern.isPadded || !hasFraction
                        || position - pattern.wholeCount <= pattern.fractionCountMin
                {
                    return
                }
                if position == first { writeLeadingSign(to: &text) }
                followsDigit = item == .digit && position >= first && position <= last
                if position < first {
                    pad(&text)
                } else if position < pattern.wholeCount {
                    text.write(
                        binary: position < blankCount ? Self.zero : whole[position - blankCount])
                } else if position <= last {
                    text.write(
                        binary: item == .point ? 0x2E : fraction[position - pattern.wholeCount - 1])
                }
                if position == last, hasFraction || !pattern.hasPoint {
                    writeTrailingSign(to: &text)
                }
                position += 1
            case .comma: if followsDigit { text.write(",") } else { pad(&text) }
            case .currency: text.write(" ")
            case .minus: if isNegative { text.write("-") } else { pad(&text) }
            case .plus: if isNegative { pad(&text) } else { text.write("+") }
            case .sign: text.write(isNegative ? "-" : "+")
            case .anchoredSign, .brackets: break
            case .byte(let byte): text.write(binary: byte)
            }
        }
    }

    private func pad(_ text: inout ValueWriter) { if pattern.isPadded { text.write(" ") } }

    private func writeLeadingSign(to text: inout ValueWriter) {
        switch pattern.signItem {
        case .anchoredSign where !pattern.isSignTrailing: text.write(isNegative ? "-" : "+")
        case .brackets: if isNegative { text.write("<") } else { pad(&text) }
        case nil: if isNegative { text.write("-") } else { pad(&text) }
        default: break
        }
    }

    private func writeTrailingSign(to text: inout ValueWriter) {
        switch pattern.signItem {
        case .anchoredSign where pattern.isSignTrailing: text.write(isNegative ? "-" : "+")
        case .brackets: if isNegative { text.write(">") } else { pad(&text) }
        default: break
        }
    }
}
