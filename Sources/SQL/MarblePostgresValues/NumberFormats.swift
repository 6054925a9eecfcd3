package import MarbleArrow

extension ValueWriter {
    /// Writes the fewest digits that identify the number, with an exponent where PostgreSQL has one.
    package mutating func write(float value: Double, isSingle: Bool) {
        guard !value.isNaN else { return write("NaN") }
        if value.sign == .minus { write("-") }
        let size = value.magnitude
        guard size.isFinite else { return write("Infinity") }
        // No two numbers of up to 15 digits are the same double, and none of up to 6 digits the same float.
        if size < (isSingle ? 1e2 : 1e11), case let scaled = UInt64(size * 1e4 + 0.5),
            size == (isSingle ? Double(Float(scaled) / 1e4) : Double(scaled) / 1e4)
        {
            write(digits: scaled / 10_000)
            return write(fraction: scaled % 10_000, width: 4)
        }
        var text = isSingle ? Float(size).description : size.description
        if size >= (isSingle ? 1e6 : 1e15), let number = ExactNumber(text) {
            for (index, digit) in number.digits.enumerated() {
                if index == 1 { write(".") }
                write(binary: digit)
            }
            write("e+")
            return write(digits: UInt64(number.exponent + number.digits.count - 1), width: 2)
        }
        text.withUTF8 {
            let isWhole = $0[$0.count - 2] == 0x2E && $0.last == 0x30
            write(UnsafeRawBufferPointer($0).part(0..<$0.count - (isWhole ? 2 : 0)))
        }
    }

    package mutating func write(decimal unscaled: ArrowInt256, scale: Int) {
        if unscaled.high < 0 { write("-") }
        if let small = unscaled.int128.flatMap({ UInt64(exactly: $0.magnitude) }) {
            write(digits: small, width: scale + 1)
        } else {
            let digits = unscaled.description.drop { $0 == "-" }
            write(
                string: String(repeating: "0", count: max(scale + 1 - digits.utf8.count, 0))
                    + digits)
        }
        if scale < 0, unscaled != ArrowInt256(0) { write(digits: 0, width: -scale) }
        guard scale > 0 else { return }
        let point = extend(by: 1) - scale
        (point + 1).update(from: point, count: scale)
        point.pointee = 0x2E
    }

    /// Writes the digits of a stored `BIGNUM`.
    package mutating func write(bignum bytes: UnsafeRawBufferPointer) {
        let mask: UInt8 = bytes.first ?? 0x80 < 0x80 ? 0xFF : 0
        // Each group has 16 digits, and the least significant one comes first.
        var groups: [UInt64] = [0]
        for byte in bytes.dropFirst(3) {
            var carry = UInt64(byte ^ mask)
            for index in groups.indices {
                (carry, groups[index]) = (groups[index] << 8 + carry).quotientAndRemainder(
                    dividingBy: 10_000_000_000_000_000)
            }
            if carry > 0 { groups.append(carry) }
        }
        if mask != 0, groups != [0] { write("-") }
        for (index, group) in groups.reversed().enumerated() {
            write(digits: group, width: index == 0 ? 1 : 16)
        }
    }

    /// Writes the binary `numeric` for a valid text without an exponent.
    package mutating func write(numeric text: UnsafeRawBufferPointer) {
        let isNegative = text.first == 0x2D
        let digits = text.part((isNegative ? 1 : 0)..<text.count)
        if let letter = digits.first, letter > 0x39 {
            return write(
                binary: UInt64(letter == 0x4E ? 0xC000 : isNegative ? 0xF000 : 0xD000) << 16)
        }
        let point = digits.firstIndex(of: 0x2E) ?? digits.count
        let scale = max(digits.count - point - 1, 0)
        func group(_ weight: Int) -> Int16 {
            let start = point - 4 * (weight + 1) + (weight < 0 ? 1 : 0)
            return (start..<start + 4).reduce(0) {
                $0 * 10 + (digits.indices.contains($1) ? Int16(digits[$1] & 15) : 0)
            }
        }
        var (first, last) = ((point - 1) / 4, -((scale + 3) / 4))
        while first >= last, group(first) == 0 { first -= 1 }
        while first >= last, group(last) == 0 { last += 1 }
        write(binary: UInt16(clamping: first - last + 1))
        write(binary: Int16(clamping: first < last ? 0 : first))
        write(binary: UInt16(isNegative ? 0x4000 : 0))
        write(binary: UInt16(clamping: scale))
        for weight in stride(from: first, through: last, by: -1) { write(binary: group(weight)) }
    }
}

extension ValueReader {
    /// Reads the rest if it is a number of up to 18 digits without an exponent, and otherwise nothing.
    @inline(__always)
    mutating func shortNumber() -> (unscaled: Int64, scale: Int)? {
        var reader = self
        let sign = reader.sign()
        var (number, digitCount, point) = (Int64(0), 0, -1)
        for place in reader.position..<bytes.count {
            if bytes[place] &- 0x30 < 10 {
                (number, digitCount) = (number &* 10 &+ Int64(bytes[place] & 15), digitCount &+ 1)
            } else if bytes[place] == 0x2E, point < 0 {
                point = digitCount
            } else {
                return nil
            }
        }
        guard (1...18).contains(digitCount) else { return nil }
        position = bytes.count
        return (sign * number, point < 0 ? 0 : digitCount - point)
    }

    /// The same for a binary `numeric`.
    mutating func shortNumeric() throws(ValueFlaw) -> (unscaled: Int64, scale: Int)? {
        var reader = self
        let (count, weight) = try (Int(reader.binary(UInt16.self)), Int(reader.binary(Int16.self)))
        let (sign, shown) = try (reader.binary(UInt16.self), Int(reader.binary(UInt16.self)))
        guard count <= 4, sign & ~0x4000 == 0 else { return nil }
        var (number, scale) = (Int64(0), 4 * (count - 1 - weight))
        for _ in 0..<count { number = try number * 10_000 + Int64(reader.numericGroup()) }
        while scale > shown, number != 0 { (number, scale) = (number / 10, scale - 1) }
        self = reader
        return (sign == 0 ? number : -number, scale)
    }

    mutating func numericGroup() throws(ValueFlaw) -> UInt64 {
        let group = try binary(UInt16.self)
        guard group < 10_000 else { throw .malformed }
        return UInt64(group)
    }

    package mutating func float(isSingle: Bool) throws(ValueFlaw) -> Double {
        if let (number, scale) = shortNumber() {
            // The quotient has at least 62 bits, the last of which records a remainder, so it is rounded correctly.
            let (size, power) = (number.magnitude, Int64.powerOfTen(scale).magnitude)
            let (up, down) = (size.leadingZeroBitCount - 1, power.leadingZeroBitCount)
            let (quotient, remainder) = (power << down).dividingFullWidth((size << up, 0))
            let bits = quotient | min(remainder, 1)
            let unit = Double(
                sign: bytes[0] == 0x2D ? .minus : .plus,
                exponentBitPattern: UInt(1023 + down - up - 64), significandBitPattern: 0)
            return (isSingle ? Double(Float(bits)) : Double(bits)) * unit
        }
        position = bytes.count
        let text = String(decoding: bytes, as: UTF8.self)
        guard !bytes.contains(0),
            let value = isSingle ? Float(text).map({ Double($0) }) : Double(text)
        else { throw .malformed }
        if value.isInfinite || value == 0, ExactNumber(text)?.digits.isEmpty == false {
            throw .outOfRange
        }
        return value
    }
}

extension Int64 {
    @inline(__always)
    static func powerOfTen(_ exponent: Int) -> Int64 {
        (0..<exponent).reduce(1) { power, _ in power * 10 }
    }
}
