/// Single values as the bytes that keys consist of: see `docs/formats/keys.md`.
package enum ArrowKeyBytes {
    /// Appends an integer: big-endian, the sign bit of signed ones inverted.
    @inline(__always)
    package static func append<Number: FixedWidthInteger>(_ number: Number, to key: inout [UInt8]) {
        // The least number is the sign bit where there is one, else zero.
        withUnsafeBytes(of: (number ^ .min).bigEndian) { key.append(contentsOf: $0) }
    }

    /// Appends a float's bits in IEEE 754 total order: negative numbers have all bits inverted,
    /// others only the sign.
    @inline(__always)
    package static func append<Bits: FixedWidthInteger & UnsignedInteger>(
        floatBits bits: Bits, to key: inout [UInt8]
    ) {
        let sign: Bits = 1 << (Bits.bitWidth - 1)
        append(bits & sign == 0 ? bits ^ sign : ~bits, to: &key)
    }

    /// Appends a 256-bit integer as `append(_:to:)` does smaller ones.
    package static func append(_ number: ArrowInt256, to key: inout [UInt8]) {
        append(number.high, to: &key)
        append(number.low, to: &key)
    }

    /// Whether one of the bytes is zero; looks at eight at a time.
    private static func hasZero(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var offset = 0
        while bytes.count - offset >= 8 {
            let word = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            // A byte's highest bit is set by the subtraction only if the byte was zero, or had it set.
            if (word &- 0x0101_0101_0101_0101) & ~word & 0x8080_8080_8080_8080 != 0 { return true }
            offset += 8
        }
        return bytes[offset...].contains(0)
    }

    /// Appends a value of any length. A zero byte becomes 00 FF, and 00 00 ends the value: so a
    /// shorter value comes first, and what follows in the key can't be taken for a part of it.
    package static func append(escaping bytes: UnsafeRawBufferPointer, to key: inout [UInt8]) {
        if hasZero(bytes) {
            for byte in bytes {
                key.append(byte)
                if byte == 0 { key.append(0xFF) }
            }
        } else {
            key.append(contentsOf: bytes)
        }
        key.append(0)
        key.append(0)
    }
}
