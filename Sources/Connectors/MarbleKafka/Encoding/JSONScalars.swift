internal import MarbleArrow

/// Spells single values. The spellings are a stored format, because Kafka compares keys by their bytes.
struct JSONScalars {
    private let buffer: MessageBuffer

    init(_ buffer: MessageBuffer) { self.buffer = buffer }

    func append(string: Bytes) {
        buffer.append(ascii: "\"")
        var start = 0
        for (position, byte) in string.enumerated()
        where byte < 0x20 || byte == 0x22 || byte == 0x5C {
            buffer.append(Bytes(rebasing: string[start..<position]))
            start = position + 1
            buffer.append(ascii: "\\")
            switch byte {
            case 0x22, 0x5C: buffer.append(byte: byte)
            case 0x09: buffer.append(ascii: "t")
            case 0x0A: buffer.append(ascii: "n")
            case 0x0D: buffer.append(ascii: "r")
            default:
                buffer.append(text: "u00")
                append(hexadecimal: byte)
            }
        }
        buffer.append(Bytes(rebasing: string[start...]))
        buffer.append(ascii: "\"")
    }

    /// Writes PostgreSQL's `\x00ff`, or an empty string.
    func append(binary: Bytes) {
        buffer.append(text: binary.isEmpty ? "\"" : #""\\x"#)
        for byte in binary { append(hexadecimal: byte) }
        buffer.append(ascii: "\"")
    }

    private func append(hexadecimal byte: UInt8) {
        func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? 0x30 : 0x57) }
        buffer.append(byte: digit(byte >> 4))
        buffer.append(byte: digit(byte & 15))
    }

    /// Writes the fewest digits that restore the value. JSON has no numbers for NaN and the infinities.
    func append(_ value: Double) {
        guard value.isFinite else {
            return buffer.append(
                text: value.isNaN ? #""NaN""# : value < 0 ? #""-Infinity""# : #""Infinity""#)
        }
        // No two decimals of up to 15 digits round to the same double, so these digits are the shortest.
        let millionths = (value.magnitude * 1e6).rounded(.toNearestOrEven)
        guard millionths < 1e15, millionths / 1e6 == value.magnitude else {
            return buffer.append(text: value.description)
        }
        let (whole, fraction) = UInt64(millionths).quotientAndRemainder(dividingBy: 1_000_000)
        if value.sign == .minus { buffer.append(ascii: "-") }
        buffer.append(digits: whole)
        if fraction == 0 { buffer.append(text: ".0") }
        buffer.append(fraction: fraction, width: 6)
    }

    func append(_ value: Float) {
        if value.isFinite { buffer.append(text: value.description) } else { append(Double(value)) }
    }

    /// - Parameter unit: 10 to the power of the scale.
    func append(unscaled: Int64, scale: Int, unit: UInt64) {
        if unscaled < 0 { buffer.append(ascii: "-") }
        buffer.append(digits: unscaled.magnitude / unit)
        guard scale > 0 else { return }
        buffer.append(ascii: ".")
        buffer.append(digits: unscaled.magnitude % unit, width: scale)
    }

    // MARK: ISO 8601, without quotes

    func append(day: Int64) {
        let date = ArrowCalendar.date(ofDay: day)
        buffer.append(decimal: date.year, width: 4)
        buffer.append("-", pair: date.month.magnitude)
        buffer.append("-", pair: date.day.magnitude)
    }

    func append(clock value: Int64, _ unit: ArrowTimeUnit) {
        if value < 0 { buffer.append(ascii: "-") }
        let (seconds, fraction) = value.magnitude.quotientAndRemainder(
            dividingBy: UInt64(unit.perSecond))
        buffer.append(digits: seconds / 3600, width: 2)
        buffer.append(":", pair: seconds / 60 % 60)
        buffer.append(":", pair: seconds % 60)
        buffer.append(fraction: fraction, width: unit.fractionDigits)
    }

    func append(timestamp: Int64, _ unit: ArrowTimeUnit, hasZone: Bool) {
        let (day, time) = timestamp.floorDivided(by: unit.perSecond * 86_400)
        append(day: day)
        buffer.append(ascii: "T")
        append(clock: time, unit)
        if hasZone { buffer.append(ascii: "Z") }
    }
}
