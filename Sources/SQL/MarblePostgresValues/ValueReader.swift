/// A position in the bytes of one value.
package struct ValueReader {
    package let bytes: UnsafeRawBufferPointer
    package var position: Int = 0

    package init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    /// Reads a text without the white space around it.
    @inline(__always)
    package init(trimming text: UnsafeRawBufferPointer) {
        var (start, end) = (0, text.count)
        while start < end, text[start].isSpace { start += 1 }
        while start < end, text[end - 1].isSpace { end -= 1 }
        bytes = text.part(start..<end)
    }

    package var isAtEnd: Bool { position == bytes.count }
    /// 0 at the end.
    package var next: UInt8 { position < bytes.count ? bytes[position] : 0 }
    var isAtDigit: Bool { next &- 0x30 < 10 }

    /// Steps over a text without capitals, in any case.
    @inline(__always)
    package mutating func skip(_ word: StaticString) -> Bool {
        let count = word.utf8CodeUnitCount
        guard count <= bytes.count - position else { return false }
        for offset in 0..<count {
            let wanted = word.utf8Start[offset]
            guard bytes[position + offset] | (wanted &- 0x61 < 26 ? 0x20 : 0) == wanted else {
                return false
            }
        }
        position += count
        return true
    }

    @inline(__always)
    mutating func expect(_ word: StaticString) throws(ValueFlaw) {
        if !skip(word) { throw .malformed }
    }

    mutating func skipSpace() { while next.isSpace { position += 1 } }

    /// Reads an optional sign, as 1 or -1.
    @inline(__always)
    package mutating func sign() -> Int64 { skip("+") || !skip("-") ? 1 : -1 }

    package mutating func take(_ count: Int) throws(ValueFlaw) -> UnsafeRawBufferPointer {
        guard count >= 0, count <= bytes.count - position else { throw .malformed }
        position += count
        return bytes.part(position - count..<position)
    }

    package mutating func text(while isPart: (UInt8) -> Bool = { _ in true }) -> String {
        let start = position
        while !isAtEnd, isPart(next) { position += 1 }
        return String(decoding: bytes.part(start..<position), as: UTF8.self)
    }

    /// Reads an integer in network byte order.
    @inline(__always)
    package mutating func binary<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type)
        throws(ValueFlaw) -> Number
    {
        Number(bigEndian: try take(Number.bitWidth / 8).loadUnaligned(as: type))
    }

    @inline(__always)
    package mutating func digits() throws(ValueFlaw) -> UInt64 {
        var (number, place) = (UInt64(0), position)
        while place < bytes.count, bytes[place] &- 0x30 < 10 {
            guard number < UInt64.max / 10 else { throw .outOfRange }
            (number, place) = (number &* 10 &+ UInt64(bytes[place] &- 0x30), place &+ 1)
        }
        guard place > position else { throw .malformed }
        position = place
        return number
    }

    @inline(__always)
    package mutating func field(_ range: ClosedRange<UInt64>) throws(ValueFlaw) -> Int64 {
        let number = try digits()
        guard range.contains(number) else { throw .outOfRange }
        return Int64(number)
    }

    /// Reads an optional point and the digits after it, as billionths.
    mutating func billionths() -> Int64 {
        guard skip(".") else { return 0 }
        var (sum, unit) = (Int64(0), Int64(100_000_000))
        while isAtDigit {
            (sum, unit, position) = (sum + unit * Int64(next - 0x30), unit / 10, position + 1)
        }
        return sum
    }

    mutating func hexadecimalByte() throws(ValueFlaw) -> UInt8 {
        var byte: UInt8 = 0
        for character in try take(2) {
            let (digit, letter) = (character &- 0x30, (character | 0x20) &- 0x61)
            guard digit < 10 || letter < 6 else { throw .malformed }
            byte = byte << 4 | (digit < 10 ? digit : letter + 10)
        }
        return byte
    }
}

extension UInt8 {
    package var isSpace: Bool { self == 0x20 || self &- 9 < 5 }
}

extension FixedWidthInteger {
    @inline(__always)
    package init(fitting number: some BinaryInteger) throws(ValueFlaw) {
        guard let exact = Self(exactly: number) else { throw .outOfRange }
        self = exact
    }
}

extension UnsafeRawBufferPointer {
    @inline(__always)
    package func part(_ range: Range<Int>) -> Self {
        Self(start: baseAddress.map { $0 + range.lowerBound }, count: range.count)
    }
}

extension [UInt8] {
    package func read<Result>(_ body: (UnsafeRawBufferPointer) throws(ValueFlaw) -> Result)
        throws(ValueFlaw) -> Result
    {
        try withUnsafeBufferPointer { (bytes) throws(ValueFlaw) in
            try body(UnsafeRawBufferPointer(bytes))
        }
    }
}
