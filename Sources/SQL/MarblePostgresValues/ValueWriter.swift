/// A growing buffer for the bytes of values, without the checks for shared storage that `ByteBuffer` makes for each write.
package struct ValueWriter: ~Copyable {
    private var base: UnsafeMutableRawPointer
    private var capacity: Int
    package private(set) var count: Int = 0
    var zone: ZoneRules = .utc
    var hasISOIntervals: Bool = false
    var truncatesNanoseconds: Bool = false
    /// How many of the bytes were added by quoting the nested keys of maps.
    var keyEscapeCount: Int = 0

    package init(capacity: Int = 64) {
        (base, self.capacity) = (.allocate(byteCount: capacity, alignment: 1), capacity)
    }

    deinit { base.deallocate() }

    /// - Parameter zone: the rules of the style's time zone.
    mutating func adopt(_ style: TextStyle, zone: ZoneRules) {
        self.zone = zone
        (hasISOIntervals, truncatesNanoseconds) = (style.hasISOIntervals, style.hasPostgresMeaning)
    }

    package var string: String { String(decoding: bytes(), as: UTF8.self) }

    /// Empties the buffer, and keeps its memory.
    package mutating func removeAll() { count = 0 }

    package func withBytes(_ body: (UnsafeRawBufferPointer) throws -> Void) rethrows {
        try body(bytes())
    }

    /// Valid until the next write.
    package func bytes(from start: Int = 0) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: base + start, count: count - start)
    }

    /// Appends bytes for the caller to fill.
    @inline(__always)
    mutating func extend(by length: Int) -> UnsafeMutablePointer<UInt8> {
        if length > capacity - count { grow(by: length) }
        defer { count += length }
        return (base + count).assumingMemoryBound(to: UInt8.self)
    }

    @inline(never)
    private mutating func grow(by length: Int) {
        capacity = max(2 * capacity, count + length)
        let larger = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 1)
        larger.copyMemory(from: base, byteCount: count)
        base.deallocate()
        base = larger
    }

    @inline(__always)
    package mutating func write(_ bytes: UnsafeRawBufferPointer) {
        guard let start = bytes.baseAddress else { return }
        UnsafeMutableRawPointer(extend(by: bytes.count)).copyMemory(
            from: start, byteCount: bytes.count)
    }

    @inline(__always)
    package mutating func write(_ text: StaticString) {
        write(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    package mutating func write(string: String) {
        var string = string
        string.withUTF8 { write(UnsafeRawBufferPointer($0)) }
    }

    /// Writes an integer in network byte order.
    @inline(__always)
    package mutating func write<Number: FixedWidthInteger & BitwiseCopyable>(binary number: Number)
    {
        UnsafeMutableRawPointer(extend(by: Number.bitWidth / 8)).storeBytes(
            of: number.bigEndian, as: Number.self)
    }

    /// Writes decimal digits, with zeros before them up to a width.
    @inline(__always)
    package mutating func write(digits number: UInt64, width: Int = 1) {
        var (length, limit) = (1, UInt64(10))
        while length < 20, number >= limit { (length, limit) = (length &+ 1, limit &* 10) }
        length = max(length, width)
        var (rest, place) = (number, extend(by: length) + length)
        for _ in 0..<length / 2 {
            let pair = UInt8(truncatingIfNeeded: rest % 100)
            place -= 2
            (place[0], place[1], rest) = (0x30 | pair / 10, 0x30 | pair % 10, rest / 100)
        }
        if length & 1 == 1 { place[-1] = 0x30 | UInt8(truncatingIfNeeded: rest) }
    }

    package mutating func write(integer: Int64) {
        if integer < 0 { write("-") }
        write(digits: integer.magnitude)
    }

    /// Writes a point and decimal places without trailing zeros, or nothing for 0.
    package mutating func write(fraction: UInt64, width: Int) {
        guard fraction != 0 else { return }
        write(".")
        write(digits: fraction, width: width)
        while base.load(fromByteOffset: count - 1, as: UInt8.self) == 0x30 { count -= 1 }
    }

    package mutating func write(hexadecimal bytes: UnsafeRawBufferPointer) {
        let (digits, place) = (
            ("0123456789abcdef" as StaticString).utf8Start, extend(by: 2 * bytes.count)
        )
        for (index, byte) in bytes.enumerated() {
            (place[2 * index], place[2 * index + 1]) = (
                digits[Int(byte >> 4)], digits[Int(byte & 15)]
            )
        }
    }

    /// Stores the number of bytes since `start` in the four bytes before it.
    mutating func setLength(before start: Int) {
        base.storeBytes(
            of: Int32(clamping: count - start).bigEndian, toByteOffset: start - 4, as: Int32.self)
    }

    /// Removes the bytes since `start`, and passes them to `body`, which writes their replacement.
    package mutating func rewrite(
        from start: Int, _ body: (UnsafeRawBufferPointer, inout ValueWriter) -> Void
    ) {
        let length = count - start
        withUnsafeTemporaryAllocation(byteCount: length, alignment: 1) { copy in
            copy.copyMemory(from: bytes(from: start))
            count = start
            body(UnsafeRawBufferPointer(start: copy.baseAddress, count: length), &self)
        }
    }
}
