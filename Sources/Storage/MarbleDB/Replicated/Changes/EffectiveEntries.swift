import MarbleEnvironment
import MarbleRaft
import NIOCore

/// Which entries of the log have changed rows. The log doesn't tell: it also has writes that were refused or repeated.
///
/// A node keeps this in a file beside its snapshots, so that it can serve changes from the log after a restart. The file isn't
/// replicated state, and losing it only shortens the history (`docs/formats/change-journal.md`).
struct EffectiveEntries: Sendable {
    /// It describes the entries after this one.
    private(set) var begin: RaftIndex
    /// Ascending. Every command in these ranges has changed rows.
    private var ranges: [ClosedRange<RaftIndex>] = []
    /// By write ID: the last entry that renamed or emptied a table. The log can't continue a subscription from before it.
    var breaks: [UInt64: RaftIndex] = [:]
    /// Ascending. Every merge of whole rows in these ranges has written its rows as they are in the log.
    private var verbatim: [ClosedRange<RaftIndex>] = []
    /// Whether the last of those ranges ends with the latest merge of whole rows, so that the next one can extend it.
    private var isVerbatimOpen: Bool = false
    /// Describes the other merges of whole rows. Copies share it, because an entry's values never change.
    private let history: KeptValueHistory = KeptValueHistory()

    private static let rangeCountMax: Int = 8192
    private static let historySuffix: String = "-values"
    private static let fileByteCountMax: Int = 1 << 20
    /// Marks a range of `verbatim` in the file. Release 0.4.0 takes it for the break of a missing table.
    private static let verbatimFlag: UInt64 = 1 << 63

    init(after begin: RaftIndex) { self.begin = begin }

    /// - Parameter entries: none precedes an earlier call's.
    mutating func add(_ entries: ClosedRange<RaftIndex>) {
        if let last = ranges.last, entries.lowerBound <= last.upperBound + 1 {
            ranges[ranges.count - 1] = last.lowerBound...max(last.upperBound, entries.upperBound)
            return
        }
        ranges.append(entries)
        guard ranges.count > Self.rangeCountMax else { return }
        begin = ranges[Self.rangeCountMax / 4 - 1].upperBound
        ranges.removeFirst(Self.rangeCountMax / 4)
    }

    /// Records a merge of whole rows. It must be called for each of them, in the order of the log.
    mutating func addMerge(at index: RaftIndex, _ effect: MergeResolver.Effect) {
        defer { isVerbatimOpen = effect == .verbatim }
        if case .kept(let values) = effect { history.add(values, at: index) }
        guard effect == .verbatim else { return }
        // The ranges soon run out if verbatim merges alternate with others.
        if !history.isEmpty { history.add(KeptValues(), at: index) }
        if isVerbatimOpen, let last = verbatim.last {
            verbatim[verbatim.count - 1] = last.lowerBound...max(last.upperBound, index)
            return
        }
        verbatim.append(index...index)
        if verbatim.count > Self.rangeCountMax { verbatim.removeFirst(Self.rangeCountMax / 4) }
    }

    func contains(_ index: RaftIndex) -> Bool { Self.contains(index, in: ranges) }

    /// What the merge of whole rows at an index has taken from stored rows; nil if that is unknown.
    func keptValues(at index: RaftIndex) -> KeptValues? {
        Self.contains(index, in: verbatim) ? KeptValues() : history[index]
    }

    private static func contains(_ index: RaftIndex, in ranges: [ClosedRange<RaftIndex>]) -> Bool {
        var (low, high): (Int, Int) = (0, ranges.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if ranges[middle].upperBound < index { low = middle + 1 } else { high = middle }
        }
        return low < ranges.count && ranges[low].contains(index)
    }

    // MARK: The file

    /// Replaces the file. It isn't synced, and a failure is ignored: the checksum reveals an incomplete file.
    ///
    /// - Parameter end: the last entry that has been applied.
    func save(to path: String, through end: RaftIndex) {
        history.save(to: path + Self.historySuffix)
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(begin, end, UInt64(ranges.count), endianness: .little)
        var pairs: [(UInt64, UInt64)] =
            ranges.map { ($0.lowerBound, $0.upperBound) } + breaks.map { ($0.key, $0.value) }
        pairs += verbatim.map { ($0.lowerBound | Self.verbatimFlag, $0.upperBound) }
        for (first, second) in pairs {
            bytes.writeMultipleIntegers(first, second, endianness: .little)
        }
        let checksum: UInt32 = bytes.withUnsafeReadableBytes { CRC32C.checksum($0) }
        bytes.writeInteger(checksum, endianness: .little)
        guard let file = try? PosixFileSystem().open(path, .create) else { return }
        defer { file.close() }
        try? bytes.withUnsafeReadableBytes { try file.write($0, at: 0) }
        try? file.truncate(byteCount: UInt64(bytes.readableBytes))
    }

    /// Reads the file for a snapshot; nil if it is missing, damaged or older than the snapshot.
    ///
    /// - Parameter end: the last command in the snapshot. Later ones are about to be applied again.
    init?(loading path: String, through end: RaftIndex) {
        guard let file = try? PosixFileSystem().open(path, .readOnly) else { return nil }
        defer { file.close() }
        guard let stored = try? file.readAll(byteCountMax: Self.fileByteCountMax) else {
            return nil
        }
        var rest = ByteBuffer(bytes: stored)
        guard var bytes = rest.readSlice(length: max(stored.count - 4, 0)),
            let checksum = rest.readInteger(endianness: .little, as: UInt32.self),
            checksum == bytes.withUnsafeReadableBytes({ CRC32C.checksum($0) }),
            let (first, last, count) = bytes.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt64).self), first <= end, last >= end
        else { return nil }
        begin = first
        var position: UInt64 = 0
        while let (low, high) = bytes.readMultipleIntegers(
            endianness: .little, as: (UInt64, UInt64).self)
        {
            if position >= count, low & Self.verbatimFlag != 0 {
                let start: RaftIndex = low & ~Self.verbatimFlag
                if start <= min(high, end) { verbatim.append(start...min(high, end)) }
            } else if position >= count {
                breaks[low] = high
            } else if low <= min(high, end) {
                ranges.append(low...min(high, end))
            }
            position += 1
        }
        verbatim.sort { $0.lowerBound < $1.lowerBound }
        history.load(from: path + Self.historySuffix)
    }
}
