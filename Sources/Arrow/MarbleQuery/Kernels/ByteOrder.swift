#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

/// The order of texts and binary: byte by byte, a shorter one before a longer one that begins with it.
enum ByteOrder {
    /// Negative, zero or positive as the first one comes before, is the same, or comes behind.
    @inline(__always)
    static func order(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        let shared = min(left.count, right.count)
        if shared > 0, let leftBase = left.baseAddress, let rightBase = right.baseAddress {
            let order = memcmp(leftBase, rightBase, shared)
            if order != 0 { return Int(order) }
        }
        return left.count &- right.count
    }

    /// Whether two texts of equal length are the same.
    @inline(__always)
    static func areSame(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
        let count = left.count
        guard let left = left.baseAddress, let right = right.baseAddress else { return true }
        func differ<Word: FixedWidthInteger & BitwiseCopyable>(_ offset: Int, _ word: Word.Type)
            -> Bool
        {
            left.loadUnaligned(fromByteOffset: offset, as: word)
                != right.loadUnaligned(fromByteOffset: offset, as: word)
        }
        // The last bytes that are loaded overlap with those before, where there are too few.
        if count >= 8 {
            var offset = 0
            while offset &+ 8 < count {
                if differ(offset, UInt64.self) { return false }
                offset &+= 8
            }
            return !differ(count &- 8, UInt64.self)
        }
        if count >= 4 { return !differ(0, UInt32.self) && !differ(count &- 4, UInt32.self) }
        for offset in 0..<count where differ(offset, UInt8.self) { return false }
        return true
    }

    static func order(_ left: [UInt8], _ right: [UInt8]) -> Int {
        left.withUnsafeBytes { left in right.withUnsafeBytes { order(left, $0) } }
    }

    static func isLess(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        order(left, right) < 0
    }

    /// The least bytes that come behind all that begin with these ones; nil if there are none.
    static func end(ofThoseWith prefix: [UInt8]) -> [UInt8]? {
        var end = prefix
        while let last = end.popLast() {
            if last < .max { return end + [last + 1] }
        }
        return nil
    }
}
