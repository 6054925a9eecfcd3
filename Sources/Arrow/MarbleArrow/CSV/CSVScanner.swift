/// Where the values of a block of CSV lie (RFC 4180, and what spreadsheets and people make of it).
package struct CSVBlock {
    /// One value, without its quotes.
    package struct Value {
        package var start: Int
        package var count: Int32
        package var isQuoted: Bool
        /// Whether it contains doubled quotes or escape sequences.
        package var hasQuotes: Bool

        package func bytes(in block: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
            UnsafeRawBufferPointer(rebasing: block[start..<start + Int(count)])
        }
    }

    /// Of all rows, one after the other.
    package var values: [Value] = []
    /// For each row the number of values up to its end.
    package var rowEnds: [Int] = []
    /// How many bytes the rows took, their line ends included.
    package var byteCount = 0

    package func row(_ number: Int) -> Range<Int> {
        (number == 0 ? 0 : rowEnds[number - 1])..<rowEnds[number]
    }
}

/// Finds rows and values in CSV.
package struct CSVScanner: Sendable {
    /// Something that is no CSV, and where.
    package struct Flaw: Error {
        package var position: Int
        package var message: String
    }

    package let separator: UInt8
    package let quote: UInt8
    /// Whether lines without anything are rows without a value, rather than nothing.
    package var hasSingleColumn = false
    /// What precedes a literal quote, or itself, in a quoted value. Doubled quotes are always accepted.
    package let escape: UInt8

    /// - Parameter escape: nil if quotes are only doubled.
    package init(separator: UInt8, quote: UInt8, escape: UInt8? = nil) {
        self.separator = separator
        self.quote = quote
        self.escape = escape ?? quote
    }

    /// The end of the last complete row in `bytes`, which begin with a row; 0 if there is none.
    ///
    /// Only quotes and line ends are examined, so that one thread can divide a file for many that `scan` its parts.
    package func wholeRowsEnd(_ bytes: UnsafeRawBufferPointer) throws(Flaw) -> Int {
        var (position, end) = (0, 0)
        while position < bytes.count {
            let next = Self.find(quote, quote, quote, in: bytes, from: position)
            var last = next - 1
            // A line feed may follow a final carriage return.
            if next == bytes.count, bytes[last] == 0x0D { last -= 1 }
            while last >= position, bytes[last] != 0x0A, bytes[last] != 0x0D { last -= 1 }
            if last >= position { end = last + 1 }
            guard next < bytes.count else { break }
            var before = next - 1
            while before >= 0, bytes[before] == 0x20, separator != 0x20 { before -= 1 }
            let previous = before < 0 ? separator : bytes[before]
            if previous == separator || previous == 0x0A || previous == 0x0D {
                guard let quoted = try scanQuoted(bytes, next, false) else { break }
                position = quoted.end
            } else {
                position = next + 1
            }
        }
        return end
    }

    /// The content of a quoted value, with doubled quotes and escape sequences replaced.
    package func unescaped(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
        var plain: [UInt8] = []
        plain.reserveCapacity(bytes.count)
        var position = 0
        while position < bytes.count {
            if isEscapeSequence(bytes, position) { position += 1 }
            plain.append(bytes[position])
            position += 1
        }
        return plain
    }

    /// The content of a value as a string.
    package func text(of value: CSVBlock.Value, in block: UnsafeRawBufferPointer) -> String {
        let bytes = value.bytes(in: block)
        return String(decoding: value.hasQuotes ? unescaped(bytes) : Array(bytes), as: UTF8.self)
    }

    @inline(__always)
    private func isEscapeSequence(_ bytes: UnsafeRawBufferPointer, _ position: Int) -> Bool {
        guard position + 1 < bytes.count else { return false }
        let (first, second) = (bytes[position], bytes[position + 1])
        return first == quote
            ? second == quote : first == escape && (second == quote || second == escape)
    }

    /// The position of the next of three bytes, or the end. Compares eight bytes at a time.
    @inline(__always)
    private static func find(
        _ a: UInt8, _ b: UInt8, _ c: UInt8, in bytes: UnsafeRawBufferPointer, from start: Int
    ) -> Int {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var position = start
        while position &+ 8 <= bytes.count {
            let word = bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self).littleEndian
            let x = word ^ (ones &* UInt64(a))
            let y = word ^ (ones &* UInt64(b))
            let z = word ^ (ones &* UInt64(c))
            // The lowest bit that is set marks the first zero byte (Warren, "Hacker's Delight", 6-1).
            var found: UInt64 = (x &- ones) & ~x
            found |= (y &- ones) & ~y
            found |= (z &- ones) & ~z
            found &= 0x8080_8080_8080_8080
            if found != 0 { return position &+ found.trailingZeroBitCount >> 3 }
            position &+= 8
        }
        while position < bytes.count {
            let byte = bytes[position]
            if byte == a || byte == b || byte == c { break }
            position += 1
        }
        return position
    }

    /// The rows that end in some bytes, at most so many. `isEnd` says that no bytes come behind these, so that the last row
    /// needs no line end.
    package func scan(
        _ bytes: UnsafeRawBufferPointer, isEnd: Bool, rowCountMax: Int = .max
    ) throws(Flaw) -> CSVBlock {
        var block = CSVBlock()
        var position = 0
        while position < bytes.count, block.rowEnds.count < rowCountMax {
            if !hasSingleColumn, let end = lineEnd(bytes, blanksEnd(bytes, position)) {
                guard isEnd || end.next < bytes.count || !end.mayGoOn else { break }
                position = end.next
                block.byteCount = position
                continue
            }
            let valueCount = block.values.count
            guard let end = try scanRow(bytes, position, isEnd, &block.values) else {
                block.values.removeSubrange(valueCount...)
                break
            }
            block.rowEnds.append(block.values.count)
            position = end
            block.byteCount = position
        }
        return block
    }

    /// The first position from this one on without a space.
    @inline(__always)
    private func blanksEnd(_ bytes: UnsafeRawBufferPointer, _ start: Int) -> Int {
        var position = start
        while position < bytes.count, bytes[position] == 0x20, separator != 0x20 { position += 1 }
        return position
    }

    /// Where the next line begins, if a line ends at a position. A carriage return may belong to a line feed that is yet to come.
    @inline(__always)
    private func lineEnd(
        _ bytes: UnsafeRawBufferPointer, _ position: Int
    ) -> (next: Int, mayGoOn: Bool)? {
        guard position < bytes.count else { return nil }
        if bytes[position] == 0x0A { return (position + 1, false) }
        guard bytes[position] == 0x0D else { return nil }
        if position + 1 < bytes.count, bytes[position + 1] == 0x0A { return (position + 2, false) }
        return (position + 1, true)
    }

    /// Where the row behind this one begins; nil if it doesn't end here.
    private func scanRow(
        _ bytes: UnsafeRawBufferPointer, _ start: Int, _ isEnd: Bool,
        _ values: inout [CSVBlock.Value]
    ) throws(Flaw) -> Int? {
        var position = start
        while true {
            let first = blanksEnd(bytes, position)
            var value: CSVBlock.Value
            if first < bytes.count, bytes[first] == quote {
                guard let (quoted, end) = try scanQuoted(bytes, first, isEnd) else { return nil }
                (value, position) = (quoted, end)
            } else {
                let valueStart = position
                position = Self.find(separator, 0x0A, 0x0D, in: bytes, from: position)
                value = CSVBlock.Value(
                    start: valueStart, count: 0, isQuoted: false, hasQuotes: false)
            }
            if !value.isQuoted {
                guard let count = Int32(exactly: position - value.start) else {
                    throw Flaw(position: start, message: "a value is larger than 2 GiB")
                }
                value.count = count
            }
            if position == bytes.count {
                guard isEnd else { return nil }
                values.append(value)
                return position
            }
            values.append(value)
            if bytes[position] == separator {
                position += 1
                continue
            }
            guard let end = lineEnd(bytes, position) else {
                throw Flaw(
                    position: position,
                    message:
                        "unexpected text after a closing quote; double each quote inside a quoted value"
                )
            }
            return isEnd || end.next < bytes.count || !end.mayGoOn ? end.next : nil
        }
    }

    /// A value in quotes, and where it ends; nil if it doesn't end here.
    private func scanQuoted(
        _ bytes: UnsafeRawBufferPointer, _ start: Int, _ isEnd: Bool
    ) throws(Flaw) -> (CSVBlock.Value, end: Int)? {
        var position = start + 1
        var hasQuotes = false
        while true {
            position = Self.find(quote, escape, escape, in: bytes, from: position)
            guard position < bytes.count else { break }
            if isEscapeSequence(bytes, position) {
                hasQuotes = true
                position += 2
                continue
            }
            guard bytes[position] == quote else {
                position += 1
                continue
            }
            guard let count = Int32(exactly: position - start - 1) else {
                throw Flaw(position: start, message: "a value is larger than 2 GiB")
            }
            let value = CSVBlock.Value(
                start: start + 1, count: count, isQuoted: true, hasQuotes: hasQuotes)
            return (value, blanksEnd(bytes, position + 1))
        }
        guard isEnd else { return nil }
        throw Flaw(position: start, message: "the quoted value that starts here is never closed")
    }
}
