/// Divides the data of `COPY FROM` into rows and values, wherever the client's messages end.
protocol CopySplitter {
    /// The number of the line that is being read, from 1.
    var line: Int { get }

    /// Passes the complete rows to `rows`, and returns their size. It may overwrite them.
    /// The bytes of the next call must begin with the remainder.
    mutating func split(
        _ bytes: UnsafeMutableRawBufferPointer, isLast: Bool, into rows: inout CopyRows
    )
        throws -> Int
}

/// The bytes that have a meaning in the formats of `COPY`.
enum CopyBytes {
    static let newline: UInt8 = 0x0A
    static let carriageReturn: UInt8 = 0x0D
    static let backslash: UInt8 = 0x5C
    static let endMarker: [UInt8] = Array("\\.".utf8)
    /// The letters that stand for the bytes 8 to 13 after a backslash.
    static let controlLetters: [UInt8] = Array("btnvfr".utf8)
    static let binarySignature: [UInt8] = Array("PGCOPY".utf8) + [0x0A, 0xFF, 0x0D, 0x0A, 0]

    /// The position of the next of two or four bytes; the end if there is none. It tests eight positions at once.
    @inline(__always)
    static func find(
        _ pair: (UInt8, UInt8), or other: (UInt8, UInt8)? = nil, in bytes: UnsafeRawBufferPointer,
        from start: Int
    ) -> Int {
        let (other, ones) = (other ?? pair, 0x0101_0101_0101_0101 as UInt64)
        var position = start
        while position + 8 <= bytes.count {
            let word = bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self).littleEndian
            func matches(_ byte: UInt8) -> UInt64 {
                let difference = word ^ (ones &* UInt64(byte))
                return (difference &- ones) & ~difference & (ones << 7)
            }
            let found = matches(pair.0) | matches(pair.1) | matches(other.0) | matches(other.1)
            if found != 0 { return position + found.trailingZeroBitCount / 8 }
            position += 8
        }
        while position < bytes.count {
            let byte = bytes[position]
            if byte == pair.0 || byte == pair.1 || byte == other.0 || byte == other.1 { break }
            position += 1
        }
        return min(position, bytes.count)
    }

    @inline(__always)
    static func equal(_ bytes: UnsafeRawBufferPointer, _ other: [UInt8]) -> Bool {
        bytes.count == other.count && bytes.elementsEqual(other)
    }

    /// The big-endian integer at a position; nil if the bytes end earlier.
    @inline(__always)
    static func integer<Number: FixedWidthInteger & BitwiseCopyable>(
        _ type: Number.Type, in bytes: UnsafeRawBufferPointer, at position: Int
    ) -> Int? {
        guard position + MemoryLayout<Number>.size <= bytes.count else { return nil }
        return Int(Number(bigEndian: bytes.loadUnaligned(fromByteOffset: position, as: type)))
    }
}
