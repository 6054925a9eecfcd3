/// The keys and values of messages that await sending, in one reused allocation.
final class MessageBuffer {
    private static let fullByteCount: Int = 256 << 10

    /// Nil is Kafka's null.
    private(set) var messages: [(key: Range<Int>?, value: Range<Int>?)] = []
    // Checks of exclusive access would cost more than writing the bytes.
    @exclusivity(unchecked) private var count: Int = 0
    @exclusivity(unchecked) private var storage: UnsafeMutableRawBufferPointer = .allocate(
        byteCount: 1024, alignment: 1)

    deinit { storage.deallocate() }

    var isFull: Bool { count >= Self.fullByteCount }

    /// The bytes are valid until the buffer changes.
    subscript(range: Range<Int>) -> Bytes { Bytes(rebasing: storage[range]) }

    /// The range of the bytes that `body` appends.
    func part(_ body: () throws -> Void) rethrows -> Range<Int> {
        let start = count
        try body()
        return start..<count
    }

    func add(key: Range<Int>?, value: Range<Int>?) { messages.append((key, value)) }

    func removeAll() {
        count = 0
        messages.removeAll(keepingCapacity: true)
    }

    @inline(__always)
    func append(byte: UInt8) { extend(by: 1)[0] = byte }
    func append(ascii: Unicode.Scalar) { append(byte: UInt8(ascii: ascii)) }
    func append(_ bytes: Bytes) { extend(by: bytes.count).copyMemory(from: bytes) }
    func append(_ bytes: [UInt8]) { if !bytes.isEmpty { bytes.withUnsafeBytes { append($0) } } }

    func append(text: String) {
        var text = text
        text.withUTF8 { append(Bytes($0)) }
    }

    /// Appends decimal digits, with leading zeros up to a width.
    func append(digits number: UInt64, width: Int = 1) {
        var (length, limit) = (1, UInt64(10))
        while length < 20, number >= limit { (length, limit) = (length &+ 1, limit &* 10) }
        let digits = extend(by: max(length, width))
        var (place, rest) = (digits.count, number)
        while place > 0 {
            place &-= 1
            (digits[place], rest) = (0x30 &+ UInt8(truncatingIfNeeded: rest % 10), rest / 10)
        }
    }

    /// Appends a separator and a number below 100, as in a date or time.
    func append(_ separator: Unicode.Scalar, pair number: UInt64) {
        let bytes = extend(by: 3)
        bytes[0] = UInt8(ascii: separator)
        (bytes[1], bytes[2]) = (0x30 + UInt8(number) / 10, 0x30 + UInt8(number) % 10)
    }

    func append(decimal number: Int64, width: Int = 1) {
        if number < 0 { append(ascii: "-") }
        append(digits: number.magnitude, width: width)
    }

    /// Appends a point and digits without trailing zeros, or nothing for zero.
    func append(fraction: UInt64, width: Int) {
        guard fraction > 0 else { return }
        append(ascii: ".")
        append(digits: fraction, width: width)
        while storage[count - 1] == 0x30 { count -= 1 }
    }

    /// Appends Avro's encoding of an integer.
    func append(zigzag number: Int64) {
        var rest = UInt64(bitPattern: number << 1 ^ number >> 63)
        while rest >= 0x80 {
            append(byte: UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(byte: UInt8(rest))
    }

    @inline(__always)
    private func extend(by length: Int) -> UnsafeMutableRawBufferPointer {
        if count + length > storage.count { grow(to: count + length) }
        defer { count &+= length }
        return UnsafeMutableRawBufferPointer(
            start: storage.baseAddress?.advanced(by: count), count: length)
    }

    @inline(never)
    private func grow(to size: Int) {
        let larger = UnsafeMutableRawBufferPointer.allocate(
            byteCount: size + size / 2, alignment: 1)
        larger.copyMemory(from: self[0..<count])
        exchange(&storage, with: larger).deallocate()
    }
}
