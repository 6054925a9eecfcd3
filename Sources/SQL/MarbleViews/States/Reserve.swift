/// Reads the best values of a group with their counts, of which the next replaces a removed extreme (`docs/formats/view-states.md`).
///
/// A reserve counts every row up to its last entry. Unless it is truncated, the group has no other rows.
package struct Reserve {
    /// One distinct value. Both parts have the encoding of `ReserveValue`.
    package struct Entry {
        let key: UnsafeRawBufferPointer
        /// For `arg_min` and `arg_max`: a hash that breaks ties, and then, unless the result is null, the byte 1 and the result.
        let payload: UnsafeRawBufferPointer

        /// The sizes of both parts, and the count.
        static let headerByteCount: Int = 6
        package static let hashByteCount: Int = 4

        package init(key: UnsafeRawBufferPointer, payload: UnsafeRawBufferPointer) {
            (self.key, self.payload) = (key, payload)
        }

        var byteCount: Int { Self.headerByteCount + key.count + payload.count }
        var result: [UInt8]? {
            payload.count > Self.hashByteCount
                ? Array(payload.dropFirst(Self.hashByteCount + 1)) : nil
        }

        /// Negative if this one is better.
        @inline(__always)
        func compared(with other: Entry, isDescending: Bool) -> Int {
            let order = Self.compare(key, other.key)
            return order == 0 ? Self.compare(payload, other.payload) : isDescending ? -order : order
        }

        private static func compare(_ one: UnsafeRawBufferPointer, _ other: UnsafeRawBufferPointer)
            -> Int
        {
            let count = min(one.count, other.count)
            if count >= 8 {
                let (own, others) = (
                    one.loadUnaligned(as: UInt64.self), other.loadUnaligned(as: UInt64.self)
                )
                if own != others { return own.bigEndian < others.bigEndian ? -1 : 1 }
            }
            for place in (count >= 8 ? 8 : 0)..<count where one[place] != other[place] {
                return Int(one[place]) - Int(other[place])
            }
            return one.count - other.count
        }

        func write(count: UInt32, to target: UnsafeMutableRawPointer) {
            target.storeBytes(of: UInt8(key.count), as: UInt8.self)
            target.storeBytes(of: UInt8(payload.count), toByteOffset: 1, as: UInt8.self)
            target.storeBytes(of: count, toByteOffset: 2, as: UInt32.self)
            let start = target + Self.headerByteCount
            UnsafeMutableRawBufferPointer(start: start, count: key.count).copyMemory(from: key)
            UnsafeMutableRawBufferPointer(start: start + key.count, count: payload.count)
                .copyMemory(from: payload)
        }
    }

    /// The bits of the first byte.
    static let truncatedFlag: UInt8 = 1
    static let descendingFlag: UInt8 = 2
    package static let byteCountMax: Int = 252
    /// For a group that has exhausted its reserve.
    package static let refilledByteCountMax: Int = 4092

    private let bytes: UnsafeRawBufferPointer
    /// The position of `entry`.
    var offset: Int = 1

    /// No bytes stand for no rows.
    package init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    private var flags: UInt8 { bytes.isEmpty ? 0 : bytes[0] }
    var isTruncated: Bool { flags & Self.truncatedFlag != 0 }
    var isDescending: Bool { flags & Self.descendingFlag != 0 }
    /// Whether the next value is unknown.
    var isExhausted: Bool { isTruncated && entry == nil }

    /// Nil at the end, also of malformed bytes.
    @inline(__always) var entry: Entry? {
        let start = offset + Entry.headerByteCount
        guard start <= bytes.count, let base = bytes.baseAddress else { return nil }
        let (keyCount, payloadCount) = (Int(bytes[offset]), Int(bytes[offset + 1]))
        guard start + keyCount + payloadCount <= bytes.count else { return nil }
        return Entry(
            key: .init(start: base + start, count: keyCount),
            payload: .init(start: base + start + keyCount, count: payloadCount))
    }

    /// Passes an entry if it is the next one, and returns its count.
    mutating func take(_ sought: Entry) -> Int {
        guard entry?.compared(with: sought, isDescending: false) == 0 else { return 0 }
        defer { offset += sought.byteCount }
        return Int(bytes.loadUnaligned(fromByteOffset: offset + 2, as: UInt32.self))
    }

    /// Whether this is a refilled reserve that would lose values only because that of the removed rows ends before it.
    func isCutShort(by removed: Reserve) -> Bool {
        guard bytes.count > Self.byteCountMax, removed.isTruncated, let last else { return false }
        return removed.last.map { $0.compared(with: last, isDescending: isDescending) < 0 } ?? true
    }

    private var last: Entry? {
        var (rest, last): (Reserve, Entry?) = (self, nil)
        while let entry = rest.entry {
            (last, rest.offset) = (entry, rest.offset + entry.byteCount)
        }
        return last
    }

    /// The stored reserve after a change. A small group keeps few values, because it is cheap to read again.
    package func merging(new: Reserve, removed: Reserve, rowCount: Int) -> [UInt8] {
        merging(
            new: new, removed: removed, entryCountMax: max(3, rowCount / 8),
            byteCountMax: bytes.count > Self.byteCountMax
                ? Self.refilledByteCountMax : Self.byteCountMax)
    }

    func merging(new: Reserve, removed: Reserve, entryCountMax: Int, byteCountMax: Int) -> [UInt8] {
        var (old, new, removed) = (self, new, removed)
        let isDescending = old.isDescending || new.isDescending
        func better(_ one: Entry?, _ other: Entry?) -> Entry? {
            guard let one, let other else { return one ?? other }
            return one.compared(with: other, isDescending: isDescending) <= 0 ? one : other
        }
        let capacity = min(byteCountMax, 1 + bytes.count + new.bytes.count)
        return [UInt8](unsafeUninitializedCapacity: capacity) { result, end in
            guard let base = result.baseAddress else { preconditionFailure("a reserve has flags") }
            base[0] = Self.truncatedFlag | (isDescending ? Self.descendingFlag : 0)
            end = 1
            var room = entryCountMax
            while !old.isExhausted, !new.isExhausted, !removed.isExhausted {
                guard let best = better(better(old.entry, new.entry), removed.entry) else {
                    return base[0] &= ~Self.truncatedFlag
                }
                let sum = old.take(best) + new.take(best) - removed.take(best)
                if sum == 0 { continue }
                guard let count = UInt32(exactly: sum), room > 0, end + best.byteCount <= capacity
                else { return }
                best.write(count: count, to: base + end)
                (end, room) = (end + best.byteCount, room - 1)
            }
        }
    }
}
