extension ValueWriter {
    /// Writes a stored `BIT`, whose padding comes first, whereas PostgreSQL's comes last.
    package mutating func write(bits stored: UnsafeRawBufferPointer, as format: ValueFormat) {
        let padding = Int(stored.first ?? 0) & 7
        let places = (0..<8 * stored.count).dropFirst(8 + padding)
        guard format == .binary else {
            for place in places { write(binary: 0x30 | stored[place / 8] >> (7 - place % 8) & 1) }
            return
        }
        write(binary: Int32(clamping: places.count))
        for index in stored.indices.dropFirst() {
            let next = index + 1 < stored.count ? stored[index + 1] : 0
            write(binary: stored[index] << padding | next >> (8 - padding))
        }
    }

    package mutating func write(uuid: UInt128) {
        withUnsafeBytes(of: uuid.bigEndian) { bytes in
            for start in stride(from: 0, to: 16, by: 2) {
                if (4...10).contains(start) { write("-") }
                write(hexadecimal: bytes.part(start..<start + 2))
            }
        }
    }
}

extension ValueReader {
    /// Reads a bit string, and returns its stored form.
    package mutating func bits(_ format: ValueFormat) throws(ValueFlaw) -> [UInt8] {
        let count = format == .text ? bytes.count : Int(try binary(UInt32.self))
        let given = try take(format == .text ? count : (count + 7) / 8)
        guard count > 0 else { throw .outOfRange }
        let padding = -count & 7
        var stored =
            [UInt8(padding), ~(0xFF >> padding)] + repeatElement(0, count: (count - 1) / 8)
        for place in 0..<count {
            let bit =
                format == .text ? given[place] &- 0x30 : given[place / 8] >> (7 - place % 8) & 1
            guard bit < 2 else { throw .malformed }
            stored[1 + (padding + place) / 8] |= bit << (7 - (padding + place) % 8)
        }
        return stored
    }

    mutating func uuid() throws(ValueFlaw) -> UInt128 {
        let hasBraces = skip("{")
        var value: UInt128 = 0
        for index in 0..<16 {
            if index > 0, index % 2 == 0 { _ = skip("-") }
            value = try value << 8 | UInt128(hexadecimalByte())
        }
        if hasBraces { try expect("}") }
        return value
    }

    /// Reads a `bytea` in the hex or the escape format.
    package mutating func bytea(into decoded: inout ValueWriter) throws(ValueFlaw) {
        let isHex = skip("\\x")
        while !isAtEnd {
            if isHex {
                skipSpace()
                if !isAtEnd { decoded.write(binary: try hexadecimalByte()) }
            } else if !skip("\\") || next == 0x5C {
                decoded.write(try take(1))
            } else {
                let digits = try take(3)
                guard digits[0] < 0x34, digits.allSatisfy({ $0 &- 0x30 < 8 }) else {
                    throw .malformed
                }
                decoded.write(binary: digits.reduce(UInt8(0)) { $0 << 3 | $1 & 7 })
            }
        }
    }
}
