internal import MarbleDB
internal import NIOCore

extension WriteReceipt {
    /// Reads the numbers that another node's `writePutResult` has written. It creates no JSON tree, because it runs once for every
    /// forwarded batch. Nil if there are fewer than three.
    init?(putResult text: ByteBuffer) {
        var numbers = SIMD3<UInt64>()
        var position: Int = -1
        text.withUnsafeReadableBytes { bytes in
            for byte in bytes where position < 3 {
                let digit = UInt64(byte &- UInt8(ascii: "0"))
                if digit < 10, position >= 0 {
                    numbers[position] = numbers[position] &* 10 &+ digit
                }
                if byte == UInt8(ascii: ":") || byte == UInt8(ascii: ",") && position == 2 {
                    position += 1
                }
            }
        }
        guard position >= 2 else { return nil }
        self.init(index: numbers[0], term: numbers[1], rowCount: Int(clamping: numbers[2]))
    }

    /// Appends the PutResult's text: `{"index":n,"term":n,"rows":n}`. It creates no string, because it runs once for every batch
    /// that anyone writes.
    func writePutResult(into buffer: inout ByteBuffer) {
        // The keys, and three numbers of up to 20 digits.
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 96) { space in
            var end: Int = 0
            func write(_ key: StaticString, _ number: UInt64) {
                key.withUTF8Buffer { key in
                    UnsafeMutableRawBufferPointer(rebasing: space[end...])
                        .copyMemory(from: UnsafeRawBufferPointer(key))
                    end += key.count
                }
                let start: Int = end
                var remaining: UInt64 = number
                repeat {
                    remaining /= 10
                    end += 1
                } while remaining > 0
                remaining = number
                for place in (start..<end).reversed() {
                    space[place] = UInt8(ascii: "0") + UInt8(remaining % 10)
                    remaining /= 10
                }
            }
            write("{\"index\":", index)
            write(",\"term\":", term)
            write(",\"rows\":", UInt64(rowCount))
            space[end] = UInt8(ascii: "}")
            return end + 1
        }
    }
}
