import MarbleRaft
import MarbleStore

/// The rows that materialized views had before their recent builds. A build is recorded as a truncation, so only these tell
/// a keyed subscriber what it changed. They are local to the node, and aren't copied.
struct FormerViewRows {
    private struct Entry {
        let index: RaftIndex
        let rows: TableCapture
        let byteCount: Int
    }

    /// By the ID that writes name the table by, oldest first.
    private var entries: [UInt64: [Entry]] = [:]

    /// This bounds the number of entries, each of which can keep files mapped.
    private static let byteCountMin: Int = 32 << 10

    func rows(of tableID: UInt64, before index: RaftIndex) -> TableCapture? {
        entries[tableID]?.first { $0.index == index }?.rows
    }

    func nextIndex(of tableID: UInt64, after index: RaftIndex) -> RaftIndex? {
        entries[tableID]?.first { $0.index > index }?.index
    }

    /// - Parameter rows: nil if they aren't kept.
    mutating func truncate(
        _ tableID: UInt64, to newID: UInt64, at index: RaftIndex, rows: TableCapture?
    ) {
        entries[newID] = entries.removeValue(forKey: tableID)
        guard let rows else { return }
        entries[newID, default: []].append(
            Entry(index: index, rows: rows, byteCount: max(rows.byteCount, Self.byteCountMin)))
    }

    mutating func remove(_ tableID: UInt64) { entries[tableID] = nil }

    /// Discards the oldest entries of the largest tables. The next entry of each subscriber stays, whatever its size.
    mutating func shrink(
        to byteCountMax: Int, subscribers: [(tableID: UInt64, index: RaftIndex)]
    ) {
        var spare = entries
        for (id, index) in subscribers {
            let next = nextIndex(of: id, after: index)
            spare[id]?.removeAll { $0.index == next }
        }
        var sizes = spare.mapValues { $0.reduce(0) { $0 + $1.byteCount } }
        while sizes.values.reduce(0, +) > byteCountMax,
            let id = sizes.max(by: { ($0.value, $0.key) < ($1.value, $1.key) })?.key,
            let oldest = spare[id]?.removeFirst()
        {
            sizes[id]? -= oldest.byteCount
            entries[id]?.removeAll { $0.index == oldest.index }
        }
    }
}
