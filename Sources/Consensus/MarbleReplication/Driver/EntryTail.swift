internal import DequeModule
internal import MarbleRaft
internal import NIOCore

/// The newest entries of a group's log, with their payloads, in memory: what is sent to peers and
/// applied comes from here unless a peer, or the state machine, is far behind.
struct EntryTail {
    private struct Item {
        var entry: RaftEntry
        /// The weight of all entries up to and including this one, since the tail was reset.
        var weight: Int
    }

    private var items: Deque<Item> = []
    /// The weight of the entries that were evicted from the front.
    private var evictedWeight = 0

    /// Index of the first entry held; `endIndex` when none is.
    private(set) var firstIndex: RaftIndex
    /// One past the last entry held.
    var endIndex: RaftIndex { firstIndex + UInt64(items.count) }

    /// An entry's weight beside its payload.
    private static let overhead = 96

    init(after index: RaftIndex) {
        firstIndex = index + 1
    }

    var byteCount: Int { (items.last?.weight ?? evictedWeight) - evictedWeight }

    /// The bytes of the entries held after `index`.
    func byteCount(after index: RaftIndex) -> Int {
        guard index >= firstIndex else { return byteCount }
        guard index < endIndex, let last = items.last else { return 0 }
        return last.weight - items[Int(index - firstIndex)].weight
    }

    subscript(index: RaftIndex) -> RaftEntry? {
        guard index >= firstIndex, index < endIndex else { return nil }
        return items[Int(index - firstIndex)].entry
    }

    mutating func append(_ entry: RaftEntry) {
        precondition(
            entry.index == endIndex,
            "entry \(entry.index) appended to a tail that ends at \(endIndex)")
        let weight = items.last?.weight ?? evictedWeight
        items.append(
            Item(entry: entry, weight: weight + entry.payload.readableBytes + Self.overhead))
    }

    /// Forgets the entries from `index` on.
    mutating func truncate(from index: RaftIndex) {
        guard index > firstIndex else { return reset(after: min(index, firstIndex) - 1) }
        guard index < endIndex else { return }
        items.removeLast(Int(endIndex - index))
    }

    /// Forgets everything; the next entry is `index + 1`.
    mutating func reset(after index: RaftIndex) {
        items.removeAll(keepingCapacity: true)
        evictedWeight = 0
        firstIndex = index + 1
    }

    /// Forgets entries up to `index` from the front, oldest first, until at most `byteCountMax`
    /// bytes are held.
    mutating func evict(through index: RaftIndex, byteCountMax: Int) {
        while byteCount > byteCountMax, firstIndex <= index, let first = items.popFirst() {
            evictedWeight = first.weight
            firstIndex += 1
        }
    }

    /// Appends to `output` the entries `first...last` while they fit into `byteCountMax` (the first
    /// always does). Returns the index of the last one taken and the payload bytes, or nil when
    /// `first` isn't held.
    func copy(
        _ first: RaftIndex, through last: RaftIndex, byteCountMax: Int,
        into output: inout [RaftEntry]
    ) -> (last: RaftIndex, byteCount: Int)? {
        guard first >= firstIndex, first < endIndex, first <= last else { return nil }
        var taken = 0
        var index = first
        let end = min(last + 1, endIndex)
        output.reserveCapacity(output.count + min(Int(end - first), 1024))
        while index < end {
            let entry = items[Int(index - firstIndex)].entry
            let size = entry.payload.readableBytes
            if index > first, taken + size > byteCountMax { break }
            taken += size
            output.append(entry)
            index += 1
        }
        return (index - 1, taken)
    }
}
