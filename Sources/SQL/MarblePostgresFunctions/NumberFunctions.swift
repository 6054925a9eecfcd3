internal import MarblePostgresValues

/// Computes products and quotients whose intermediate results exceed DuckDB's 38 digits, and prints floats.
enum NumberFunctions {
    static let all: [DialectFunction] = [
        DialectFunction("multiply", [.text, .text], .text) { arguments, text in
            try ScaledNumber(arguments.bytes(0)).multiplied(by: ScaledNumber(arguments.bytes(1)))
                .write(to: &text)
            return .text
        },
        DialectFunction("divide", [.text, .text], .text) { arguments, text in
            try ScaledNumber(arguments.bytes(0)).divided(by: ScaledNumber(arguments.bytes(1)))
                .write(to: &text)
            return .text
        },
        DialectFunction("float8_text", [.float], .text) { arguments, text in
            text.write(float: arguments.float(0), isSingle: false)
            return .text
        },
        DialectFunction("float4_text", [.float], .text) { arguments, text in
            text.write(float: arguments.float(0), isSingle: true)
            return .text
        },
    ]
}

/// A decimal of at most 38 digits. Results have 16 decimals, and a tie is rounded away from zero.
private struct ScaledNumber {
    private var isNegative: Bool = false
    private var units: UInt128 = 0
    private var scale: Int = 0

    private static let resultScale: Int = 16
    private static let powers: [UInt128] = Array(
        sequence(first: UInt128(1)) { $0 &* 10 }.prefix(39))
    private static let overflow: FunctionError = FunctionError(
        "numeric value out of range: a product or quotient can have 22 digits before the point")

    /// Reads a decimal as DuckDB prints it.
    init(_ text: UnsafeRawBufferPointer) throws {
        var hasPoint: Bool = false
        isNegative = text.first == UInt8(ascii: "-")
        for byte in text.dropFirst(isNegative ? 1 : 0) {
            if byte == UInt8(ascii: "."), !hasPoint {
                hasPoint = true
                continue
            }
            guard byte &- 0x30 < 10, units < Self.powers[37], scale < 38 else {
                throw FunctionError("the operand is not a decimal of at most 38 digits")
            }
            (units, scale) = (10 * units + UInt128(byte - 0x30), scale + (hasPoint ? 1 : 0))
        }
    }

    /// Rounds a number of any scale to the result's.
    private init(isNegative: Bool, units: (high: UInt128, low: UInt128), scale: Int) throws {
        var (units, scale): ((high: UInt128, low: UInt128), Int) = (units, scale)
        // One further digit decides the rounding.
        while scale > Self.resultScale + 1 {
            let step: Int = min(scale - Self.resultScale - 1, 38)
            let (high, rest) = units.high.quotientAndRemainder(dividingBy: Self.powers[step])
            units = (high, Self.powers[step].dividingFullWidth((rest, units.low)).quotient)
            scale -= step
        }
        let (scaled, isTooLarge) = units.low.multipliedReportingOverflow(
            by: Self.powers[Self.resultScale + 1 - scale])
        guard units.high == 0, !isTooLarge else { throw Self.overflow }
        self.units = scaled / 10 + (scaled % 10 >= 5 ? 1 : 0)
        (self.isNegative, self.scale) = (isNegative, Self.resultScale)
    }

    func multiplied(by other: ScaledNumber) throws -> ScaledNumber {
        try ScaledNumber(
            isNegative: isNegative != other.isNegative,
            units: units.multipliedFullWidth(by: other.units), scale: scale + other.scale)
    }

    func divided(by other: ScaledNumber) throws -> ScaledNumber {
        guard other.units != 0 else { throw FunctionError("division by zero") }
        var (quotient, rest) = units.quotientAndRemainder(dividingBy: other.units)
        var scale: Int = scale - other.scale
        while scale <= Self.resultScale {
            let step: Int = min(Self.resultScale + 1 - scale, 38)
            let next = other.units.dividingFullWidth(
                rest.multipliedFullWidth(by: Self.powers[step]))
            let (shifted, isTooLarge) = quotient.multipliedReportingOverflow(by: Self.powers[step])
            guard !isTooLarge, shifted <= .max - next.quotient else { throw Self.overflow }
            (quotient, rest, scale) = (shifted + next.quotient, next.remainder, scale + step)
        }
        return try ScaledNumber(
            isNegative: isNegative != other.isNegative, units: (0, quotient), scale: scale)
    }

    func write(to text: inout ValueWriter) {
        let (whole, fraction) = units.quotientAndRemainder(dividingBy: Self.powers[scale])
        let (high, low) = whole.quotientAndRemainder(dividingBy: Self.powers[18])
        if isNegative { text.write("-") }
        if high > 0 { text.write(digits: UInt64(high)) }
        text.write(digits: UInt64(low), width: high > 0 ? 18 : 1)
        text.write(".")
        text.write(digits: UInt64(fraction), width: scale)
    }
}
