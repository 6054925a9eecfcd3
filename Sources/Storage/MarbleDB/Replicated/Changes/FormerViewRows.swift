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
    /// By the same IDs, until when a keyed subscriber that has left may resume.
    private var deadlines: [UInt64: ContinuousClock.Instant] = [:]

    private static let resumeTime: Duration = .seconds(300)

    /// This bounds the number of entries, each of which can keep files mapped.
    private static let byteCountMin: Int = 32 << 10

    func rows(of tableID: UInt64, before index: RaftIndex) -> TableCapture? {
        entries[tableID]?.first { $0.index == index }?.rows
    }

    func nextIndex(of tableID: UInt64, after index: RaftIndex) -> RaftIndex? {
        entries[tableID]?.first { $0.index > index }?.index
    }

    mutating func noteDeparture(from tableID: UInt64, at now: ContinuousClock.Instant) {
        deadlines[tableID] = now + Self.resumeTime
    }

    /// Ends the waits for subscribers that are over, and returns their tables.
    mutating func endWaits(at now: @autoclosure () -> ContinuousClock.Instant) -> [UInt64] {
        guard !deadlines.isEmpty else { return [] }
        let now = now()
        let ended = deadlines.compactMap { $0.value <= now ? $0.key : nil }
        for id in ended { deadlines[id] = nil }
        return ended
    }

    /// Keeps the rows only if a keyed subscriber is connected, or may resume.
    ///
    /// - Parameter rows: nil if they aren't kept.
    mutating func truncate(
        _ tableID: UInt64, to newID: UInt64, at index: RaftIndex, rows: TableCapture?,
        hasSubscriber: Bool
    ) {
        entries[newID] = entries.removeValue(forKey: tableID)
        deadlines[newID] = deadlines.removeValue(forKey: tableID)
        guard let rows, hasSubscriber || deadlines[newID] != nil else { return }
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
