internal import MarbleDB
internal import MarbleQuery
internal import Synchronization

/// The numbers that this node has reserved of each sequence, and hasn't used yet.
final class SequenceRanges: Sendable {
    private struct Reserved {
        var epoch: UInt64
        var numbers: Range<UInt64>
        var usedCount: UInt64
    }

    /// Concurrent reservations of one node would only fail each other.
    let turns: TurnQueue = TurnQueue()
    /// By the sequences' IDs.
    private let reserved: Mutex<[String: Reserved]> = Mutex([:])

    private static let sizes: ClosedRange<UInt64> = 32...4 << 20
    private static let sequenceCountMax: Int = 20_000

    /// Removes and returns up to `count` numbers.
    func take(_ count: Int, of sequence: SequenceDefinition, in positions: NamedPositions) -> Range<
        UInt64
    > {
        let epoch: UInt64? = SequenceCounter(id: sequence.id, in: positions)?.epoch
        return reserved.withLock { reserved in
            guard var range = reserved[sequence.id], range.epoch == epoch else { return 0..<0 }
            // The column's type may have become narrower.
            let taken: Range<UInt64> = range.numbers.clamped(to: 0..<sequence.count).prefix(count)
            range.numbers.removeFirst(taken.count)
            range.usedCount += UInt64(taken.count)
            reserved[sequence.id] = range
            return taken
        }
    }

    /// Whether `take` is yet to return a number.
    func holds(_ number: UInt64, of sequence: SequenceDefinition, epoch: UInt64) -> Bool {
        reserved.withLock { reserved in
            guard let range = reserved[sequence.id] else { return false }
            return range.epoch == epoch && range.numbers.contains(number)
        }
    }

    /// How many numbers to reserve next. The node can lose about as many as it has used, and only a small share of those left.
    func size(of sequence: SequenceDefinition, left: UInt64) -> UInt64 {
        if let cache = sequence.cache { return min(UInt64(cache), left) }
        let usedCount: UInt64 = reserved.withLock { $0[sequence.id]?.usedCount } ?? 0
        return min(max(usedCount, Self.sizes.lowerBound), Self.sizes.upperBound, left / 1024)
    }

    func add(
        _ numbers: Range<UInt64>, epoch: UInt64, of sequence: SequenceDefinition,
        in positions: NamedPositions
    ) {
        reserved.withLock { reserved in
            if reserved.count >= Self.sequenceCountMax {
                reserved = reserved.filter { SequenceCounter(id: $0.key, in: positions) != nil }
            }
            reserved[sequence.id] = Reserved(
                epoch: epoch, numbers: numbers, usedCount: reserved[sequence.id]?.usedCount ?? 0)
        }
    }
}
