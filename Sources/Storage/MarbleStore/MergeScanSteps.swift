import MarbleArrow
import MarbleQuery

/// Live rows in the order of their keys: a merge of sequences that are each in that order.
///
/// A sequence is opened when its first key is due, so a scan holds the keys of few chunks at a time, however many there
/// are. Chunks that come before all other sequences are handed out as they lie. Where sequences overlap, the places of
/// their rows are merged, as far as all sequences are known: two sequences at a time, by the beginnings of the keys.
struct MergeScanSteps {
    /// Where a row lies, and the first eight bytes of its key: turned round when descending, so that smaller ones come
    /// first.
    private struct Item {
        var prefix: UInt64
        var chunk: UInt32
        var row: UInt32

        var step: ScanStep { ScanStep(source: Int32(chunk), start: Int32(row), count: 1) }
    }

    /// Chunks whose rows follow each other: those of one file, or a single one in memory.
    private struct Sequence {
        var chunks: [Int]
        /// No item's prefix is less.
        var bound: UInt64
        /// The chunk whose rows come next, and the place of the one after it in `chunks`.
        var current: Int?
        var nextOrdinal = 0
        /// The current chunk without the condition's bitmap.
        var unfiltered: RowChunk?
        /// How many rows of the current chunk, live or not, have been loaded in slices.
        var loadedCount: Int = 0
        /// Loaded rows that aren't handed out yet: those from `position` on.
        var items: [Item] = []
        var position = 0
        /// Whether rows of one chunk follow each other among the items as they lie.
        var isAsStored = false

        var hasItems: Bool { position < items.count }
        var hasEnded: Bool { !hasItems && current == nil }
    }

    private(set) var chunks: [RowChunk]
    private(set) var rowsScanned = 0
    private let descending: Bool
    private let condition: RowCondition?
    private var sequences: [Sequence] = []
    private var open: [Int] = []
    /// Sequences that aren't open yet; the next one is last.
    private var waiting: [Int] = []
    /// Of the chunks that items lie in, to compare rows whose prefixes are equal.
    private var keys: [ChunkKeys?] = []
    /// The row that each chunk's `keys` begin with.
    private var firstKeyRows: [Int] = []
    private let wholeByteCountMax: Int?

    private static let sliceRowCounts: ClosedRange<Int> = 64...4096
    /// Of a slice's rows, and therefore of its keys.
    private static let sliceByteCountMax: Int = 512 << 10
    /// Very many sequences divide so many rows among their slices.
    private static let slicedRowCountMax: Int = 1 << 20

    init() {
        chunks = []
        descending = false
        condition = nil
        wholeByteCountMax = nil
    }

    /// - Parameters:
    ///   - condition: which rows are wanted; nil for all.
    ///   - wholeByteCountMax: once the open sequences take so much, further chunks are loaded in slices; nil for never.
    init(
        _ chunks: [RowChunk], schema: ArrowSchema, descending: Bool,
        condition: RowCondition? = nil, wholeByteCountMax: Int? = nil
    ) throws(StoreError) {
        self.condition = condition
        self.wholeByteCountMax = wholeByteCountMax
        self.chunks = try Self.gatheringIncoming(chunks, schema: schema)
        self.descending = descending
        keys = [ChunkKeys?](repeating: nil, count: self.chunks.count)
        firstKeyRows = [Int](repeating: 0, count: self.chunks.count)
        var files: [ObjectIdentifier: [Int]] = [:]
        for (index, chunk) in self.chunks.enumerated() where chunk.liveCount > 0 {
            if let stored = chunk.rows.stored {
                files[ObjectIdentifier(stored.file), default: []].append(index)
            } else if let keys = chunk.rows.keys {
                sequences.append(Sequence(chunks: [index], bound: bound(keys.prefixes)))
            }
        }
        for indices in files.values {
            let prefixes = self.chunks[indices[0]].rows.stored?.file.keyPrefixes
            for ascending in disjointSequences(ofFile: indices) {
                sequences.append(
                    Sequence(
                        chunks: descending ? ascending.reversed() : ascending,
                        bound: prefixes.map { bound($0) } ?? 0))
            }
        }
        waiting = sequences.indices.sorted { sequences[$0].bound > sequences[$1].bound }
    }

    /// Orders the chunks of one file, so that no sequence contains a batch twice. Shards share their files after a split, and
    /// their rows alternate within each batch.
    private func disjointSequences(ofFile indices: [Int]) -> [[Int]] {
        var sequences: [[Int]] = []
        var (previous, copy): (Int, Int) = (-1, 0)
        for chunk in indices.sorted(by: { number(of: $0) < number(of: $1) }) {
            copy = number(of: chunk) == previous ? copy + 1 : 0
            previous = number(of: chunk)
            if copy == sequences.count { sequences.append([]) }
            sequences[copy].append(chunk)
        }
        return sequences
    }

    var progress: (read: [RowChunk], unread: [RowChunk]) {
        (
            sequences.flatMap { $0.chunks[..<$0.nextOrdinal] }.map { chunks[$0] },
            sequences.flatMap { $0.chunks[$0.nextOrdinal...] }.map { chunks[$0] }
        )
    }

    /// About what the open sequences take. Those of files have their own copy of the keys.
    var heldByteCount: Int {
        var byteCount = 0
        for number in open {
            byteCount += sequences[number].items.capacity * MemoryLayout<Item>.stride
            byteCount += sequences[number].unfiltered?.bitmapByteCount ?? 0
            if let last = sequences[number].items.last, chunks[Int(last.chunk)].rows.isInFile {
                byteCount += keys[Int(last.chunk)]?.byteCount ?? 0
            }
        }
        return byteCount
    }

    private func number(of chunk: Int) -> Int { chunks[chunk].rows.stored?.number ?? 0 }

    private func turned(_ prefix: UInt64) -> UInt64 { descending ? ~prefix : prefix }

    private func bound(_ prefixes: ClosedRange<UInt64>) -> UInt64 {
        turned(descending ? prefixes.upperBound : prefixes.lowerBound)
    }

    /// The chunks that wait as they came are put into one: a merge of a thousand would be slow.
    private static func gatheringIncoming(
        _ chunks: [RowChunk], schema: ArrowSchema
    ) throws(StoreError) -> [RowChunk] {
        let incoming = chunks.filter { $0.level == .incoming && $0.liveCount > 0 }
        guard incoming.count > 1 else { return chunks }
        var sort = KeySort(schema: schema)
        for chunk in incoming {
            guard let chunkKeys = chunk.rows.keys else { return chunks }
            do throws(ArrowError) { try sort.add(chunk, chunkKeys) } catch { return chunks }
        }
        guard let (batch, keys) = try? sort.finish() else { return chunks }
        let gathered = RowChunk(ChunkRows(batch: batch, keys: keys), level: .small)
        return chunks.filter { $0.level != .incoming } + [gathered]
    }

    /// Appends the next steps; none at the end.
    ///
    /// - Parameter skipCount: how many rows needn't be handed out. Less those that were left out.
    mutating func next(
        _ steps: inout [ScanStep], skipping skipCount: inout Int
    ) throws(StoreError) {
        while steps.isEmpty {
            guard !open.isEmpty else {
                guard let first = waiting.popLast() else { return }
                try enter(first)
                continue
            }
            let bound = waiting.last.map { sequences[$0].bound }
            if open.count == 1, try appendWhole(open[0], before: bound, &steps) { continue }
            if try mergeIntoWhole(before: bound, &steps, skipping: &skipCount) { continue }
            try merge(before: bound, &steps, skipping: &skipCount)
        }
    }

    // MARK: Sequences

    /// Opens a sequence, if it has rows.
    private mutating func enter(_ sequence: Int) throws(StoreError) {
        try goOn(sequence)
        if sequences[sequence].current != nil { open.append(sequence) }
    }

    /// Closes the sequences that have no rows left, and gives back their memory: a large table has thousands.
    private mutating func closeEnded() {
        for sequence in open where sequences[sequence].hasEnded {
            forgetUsedItems(of: sequence)
            sequences[sequence].items = []
        }
        open.removeAll { sequences[$0].hasEnded }
    }

    /// Goes to a sequence's next chunk that has rows which are wanted.
    private mutating func goOn(_ sequence: Int) throws(StoreError) {
        if let chunk = sequences[sequence].current.take(),
            let unfiltered = sequences[sequence].unfiltered.take()
        {
            chunks[chunk] = unfiltered
        }
        sequences[sequence].loadedCount = 0
        while sequences[sequence].nextOrdinal < sequences[sequence].chunks.count {
            let chunk = sequences[sequence].chunks[sequences[sequence].nextOrdinal]
            sequences[sequence].nextOrdinal += 1
            rowsScanned += chunks[chunk].liveCount
            let selected = try chunks[chunk].selecting(condition)
            guard selected.liveCount > 0 else { continue }
            if condition != nil {
                sequences[sequence].unfiltered = exchange(&chunks[chunk], with: selected)
            }
            sequences[sequence].current = chunk
            return
        }
    }

    /// Hands out the current chunk of the only open sequence as it lies, if it lies in order and before all that waits.
    private mutating func appendWhole(
        _ sequence: Int, before bound: UInt64?, _ steps: inout [ScanStep]
    ) throws(StoreError) -> Bool {
        guard !descending, !sequences[sequence].hasItems, sequences[sequence].loadedCount == 0,
            let chunk = sequences[sequence].current
        else { return false }
        let rows = chunks[chunk].rows
        guard rows.isInKeyOrder else { return false }
        if let bound, try !rows.end(before: bound) { return false }
        chunks[chunk].forEachLiveRun { steps.append(ScanStep(chunk: chunk, rows: $0)) }
        try goOn(sequence)
        closeEnded()
        return true
    }

    /// Makes items of a sequence's current chunk, and goes on to the next one. If it loads only a slice, that may have no items.
    private mutating func load(_ sequence: Int) throws(StoreError) {
        forgetUsedItems(of: sequence)
        guard let index = sequences[sequence].current else { return }
        let chunk = chunks[index]
        if let rowCount = sliceRowCount(of: chunk, in: sequence) {
            return try load(sequence, chunk: index, rowCount: rowCount)
        }
        let chunkKeys = try chunk.rows.readKeys()
        let order = chunk.rows.keyOrder(of: chunkKeys)
        keys[index] = chunkKeys
        let left = sequences[sequence].items
        sequences[sequence].isAsStored = order.isStored && !descending
        sequences[sequence].items = []
        sequences[sequence].items = [Item](
            unsafeUninitializedCapacity: left.count + chunk.liveCount + 1
        ) { items, count in
            count = items.initialize(fromContentsOf: left)
            func append(_ row: Int, _ prefix: UInt64) {
                let item = Item(prefix: turned(prefix), chunk: UInt32(index), row: UInt32(row))
                items.initializeElement(at: count, to: item)
                count += 1
            }
            if order.isStored, !descending {
                if chunk.liveCount < chunk.rowCount / 2 || chunk.liveCount == chunk.rowCount {
                    chunk.forEachLiveRun { chunkKeys.forEachPrefix(in: $0, append) }
                    return
                }
                // Which rows live can't be guessed: each is noted, and the next one overwrites it if it doesn't.
                chunkKeys.forEachPrefix(in: 0..<chunk.rowCount) { row, prefix in
                    append(row, prefix)
                    count -= chunk.isLive(row) ? 0 : 1
                }
                return
            }
            for position in 0..<chunkKeys.count {
                let row = order.row(at: descending ? chunkKeys.count - 1 - position : position)
                if chunk.isLive(row) { append(row, chunkKeys.prefix(row)) }
            }
        }
        try goOn(sequence)
    }

    /// How many rows of a sequence's current chunk are loaded next; nil for the whole chunk.
    private func sliceRowCount(of chunk: RowChunk, in sequence: Int) -> Int? {
        guard let wholeByteCountMax else { return nil }
        let fitting = min(
            Self.sliceByteCountMax / max(chunk.rows.rowByteCount, 1),
            Self.slicedRowCountMax / open.count)
        let count = min(
            max(fitting, Self.sliceRowCounts.lowerBound), Self.sliceRowCounts.upperBound)
        if sequences[sequence].loadedCount > 0 { return count }
        return chunk.rowCount > count && heldByteCount >= wholeByteCountMax ? count : nil
    }

    /// Makes items of the next rows of the current chunk of a sequence that has none left.
    private mutating func load(_ sequence: Int, chunk index: Int, rowCount: Int) throws(StoreError)
    {
        let chunk = chunks[index]
        let start = sequences[sequence].loadedCount
        let end = min(start + rowCount, chunk.rowCount)
        let positions: Range<Int> =
            descending ? (chunk.rowCount - end)..<(chunk.rowCount - start) : start..<end
        let allKeys: ChunkKeys? = chunk.rows.keys
        let order: KeyOrder = allKeys.map { chunk.rows.keyOrder(of: $0) } ?? .asStored
        var rows: [Int] = positions.map { order.row(at: $0) }.filter { chunk.isLive($0) }
        if descending { rows.reverse() }
        if !rows.isEmpty {
            let columns = chunk.rows.keyColumns
            let chunkKeys: ChunkKeys =
                if let allKeys { allKeys } else {
                    ChunkKeys(
                        of: try chunk.rows.read(columns: columns, rows: positions), columns: columns
                    )
                }
            let first = allKeys == nil ? positions.lowerBound : 0
            keys[index] = chunkKeys
            firstKeyRows[index] = first
            let items: [Item] = rows.map {
                Item(
                    prefix: turned(chunkKeys.prefix($0 - first)), chunk: UInt32(index),
                    row: UInt32($0))
            }
            sequences[sequence].items = items
            sequences[sequence].isAsStored = order.isStored && !descending
        }
        sequences[sequence].loadedCount = end
        if end == chunk.rowCount { try goOn(sequence) }
    }

    // MARK: Merging

    /// Merges a few items into the next chunk of the only sequence that has none, without making items of its rows: so it
    /// is where some rows of a table were overwritten.
    private mutating func mergeIntoWhole(
        before bound: UInt64?, _ steps: inout [ScanStep], skipping skipCount: inout Int
    ) throws(StoreError) -> Bool {
        let usedUp = open.filter { !sequences[$0].hasItems }
        guard !descending, usedUp.count == 1, sequences[usedUp[0]].loadedCount == 0,
            let index = sequences[usedUp[0]].current
        else { return false }
        let chunk = chunks[index]
        guard chunk.rows.isInKeyOrder else { return false }
        let lastKey = try chunk.rows.readKeys(of: [chunk.rowCount - 1])
        let last = lastKey.prefix(0)
        guard lastKey.havePrefixOnly, last < fence(before: bound) ?? .max else { return false }
        let parts = parts(before: last + 1)
        let itemCount = parts.reduce(0) { $0 + $1.items.count }
        guard itemCount <= chunk.liveCount / 2 else { return false }
        if chunk.liveCount + itemCount <= skipCount {
            skipCount -= chunk.liveCount + itemCount
        } else {
            let chunkKeys = try chunk.rows.readKeys()
            guard chunkKeys.havePrefixOnly else { return false }
            append(merged(parts), amid: index, chunkKeys, to: &steps)
        }
        pass(parts)
        try goOn(usedUp[0])
        closeEnded()
        return true
    }

    /// Merges the rows that come before all that isn't loaded yet; opens the next sequence if there are none.
    private mutating func merge(
        before bound: UInt64?, _ steps: inout [ScanStep], skipping skipCount: inout Int
    ) throws(StoreError) {
        for sequence in open {
            while !sequences[sequence].hasItems, !sequences[sequence].hasEnded {
                try load(sequence)
            }
        }
        closeEnded()
        let fence = fence(before: bound)
        var parts = parts(before: fence)
        if parts.allSatisfy(\.items.isEmpty) {
            if let bound, bound == fence, let next = waiting.popLast() { return try enter(next) }
            parts = self.parts(tiedAt: fence)
        }
        let rowCount = parts.reduce(0) { $0 + $1.items.count }
        pass(parts)
        guard rowCount <= skipCount else { return appendMerged(parts, to: &steps) }
        skipCount -= rowCount
    }

    /// Of each open sequence, the items that precede all unloaded rows by their whole keys. Loading rows until the prefix changes
    /// would take memory for all keys of a table whose keys begin alike.
    ///
    /// - Parameter fence: no item has a lesser prefix, and all waiting sequences have greater ones.
    private func parts(tiedAt fence: UInt64?) -> [Part] {
        let ends: [(sequence: Int, item: Item)] = open.compactMap { sequence in
            guard leastUnloadedPrefix(of: sequence) == fence else { return nil }
            return sequences[sequence].items.last.map { (sequence, $0) }
        }
        guard let (first, last) = ends.min(by: { comesFirst($0.item, $1.item) }) else { return [] }
        return open.map { sequence in
            let items = sequences[sequence].items[sequences[sequence].position...]
            let end: Int =
                sequence == first
                ? items.endIndex
                : items.indices.firstNearStart {
                    items[$0].prefix > last.prefix || comesFirst(last, items[$0])
                }
            return Part(items: items[..<end], isAsStored: sequences[sequence].isAsStored)
        }
    }

    /// The least prefix that rows can have which aren't loaded, of the sequences that have items and those that wait.
    private func fence(before bound: UInt64?) -> UInt64? {
        // A single sequence is in order. Holding back its last items would keep its next chunk from going out whole.
        guard open.count > 1 else { return bound }
        return (open.map(leastUnloadedPrefix) + [bound]).compactMap { $0 }.min()
    }

    /// Of each open sequence the items whose prefixes are less than some; all for nil.
    private func parts(before fence: UInt64?) -> [Part] {
        open.map { sequence in
            let items = sequences[sequence].items[sequences[sequence].position...]
            var end = items.endIndex
            if let fence { end = items.indices.firstNearStart { items[$0].prefix >= fence } }
            return Part(items: items[..<end], isAsStored: sequences[sequence].isAsStored)
        }
    }

    /// Goes behind the items that `parts(before:)` has returned.
    private mutating func pass(_ parts: [Part]) {
        for (sequence, part) in zip(open, parts) {
            sequences[sequence].position = part.items.endIndex
        }
    }

    /// The least prefix that rows can have which come behind a sequence's items; nil without such rows, or without items.
    private func leastUnloadedPrefix(of sequence: Int) -> UInt64? {
        guard sequences[sequence].current != nil, sequences[sequence].hasItems,
            let last = sequences[sequence].items.last
        else { return nil }
        let isExact = keys[Int(last.chunk)]?.havePrefixOnly == true && last.prefix < .max
        return isExact ? last.prefix + 1 : last.prefix
    }

    /// Forgets the rows of a sequence that were handed out, and the keys of chunks that have no others.
    private mutating func forgetUsedItems(of sequence: Int) {
        sequences[sequence].items.removeFirst(sequences[sequence].position)
        sequences[sequence].position = 0
        let first = sequences[sequence].items.first.map { Int($0.chunk) }
        for chunk in sequences[sequence].chunks.prefix(sequences[sequence].nextOrdinal) {
            if chunk == first || chunk == sequences[sequence].current { break }
            keys[chunk] = nil
        }
    }

    /// Items of one sequence.
    private struct Part {
        var items: ArraySlice<Item>
        /// Whether rows of one chunk follow each other as they lie.
        var isAsStored: Bool
    }

    /// Where one part is much longer than the others, their items are looked up in it, instead of comparing all.
    private func appendMerged(_ parts: [Part], to steps: inout [ScanStep]) {
        var others = parts.sorted { $0.items.count < $1.items.count }
        let longest = others.removeLast()
        if others.reduce(0, { $0 + $1.items.count }) <= longest.items.count / 4 {
            append(merged(others), amid: longest, to: &steps)
        } else {
            append(merged(appendRuns(parts, to: &steps)), to: &steps)
        }
    }

    /// Merges many parts a run at a time, for as long as they take turns in runs of several items, as the shards of a table
    /// with ascending keys do. Returns what is left of them.
    private func appendRuns(_ parts: [Part], to steps: inout [ScanStep]) -> [Part] {
        var parts = parts.filter { !$0.items.isEmpty }
        guard parts.count > 3 else { return parts }
        var positions = parts.map(\.items.startIndex)
        var heads = parts.map { $0.items[$0.items.startIndex].prefix }
        // A run costs about as much as merging four items; short runs use up this allowance.
        var allowance = 256
        while allowance > 0 {
            var (first, least, second) = (0, UInt64.max, UInt64.max)
            for (number, head) in heads.enumerated() {
                second = min(second, max(least, head))
                first = head < least ? number : first
                least = min(least, head)
            }
            // Equal prefixes need the whole keys. A part that has ended has the greatest prefix.
            guard least < second else { break }
            let (start, isAsStored) = (positions[first], parts[first].isAsStored)
            let base = parts[first].items.startIndex
            parts[first].items.withUnsafeBufferPointer { items in
                var end = start - base + 1
                while end < items.count, items[end].prefix < second { end += 1 }
                append(items, start - base..<end, isAsStored: isAsStored, to: &steps)
                positions[first] = base + end
                heads[first] = end < items.count ? items[end].prefix : .max
            }
            allowance += positions[first] - start - 4
        }
        for number in parts.indices {
            parts[number].items = parts[number].items[positions[number]...]
        }
        return parts
    }

    /// Merges the two shortest parts until there is one.
    private func merged(_ parts: [Part]) -> ArraySlice<Item> {
        var parts = parts.map(\.items).filter { !$0.isEmpty }.sorted { $0.count > $1.count }
        while parts.count > 1 {
            let merged = merge(parts.removeLast(), parts.removeLast())
            let place = parts.firstIndex { $0.count <= merged.count } ?? parts.count
            parts.insert(merged[...], at: place)
        }
        return parts.first ?? []
    }

    /// Appends a chunk's live rows, and a few items between them. One that has replaced a row belongs where a range of
    /// live rows ends, and needs no search.
    private func append(
        _ few: ArraySlice<Item>, amid chunk: Int, _ keys: ChunkKeys, to steps: inout [ScanStep]
    ) {
        few.withUnsafeBufferPointer { few in
            var next = 0
            chunks[chunk].forEachLiveRun { run in
                var rows = run
                let last = keys.prefix(run.upperBound - 1)
                while next < few.count, few[next].prefix < last {
                    let item = few[next]
                    if keys.prefix(rows.lowerBound) < item.prefix {
                        let end = rows.firstNearStart { keys.prefix($0) >= item.prefix }
                        steps.append(ScanStep(chunk: chunk, rows: rows.lowerBound..<end))
                        rows = end..<run.upperBound
                    }
                    steps.append(item.step)
                    next += 1
                }
                steps.append(ScanStep(chunk: chunk, rows: rows))
            }
            append(few[next...], to: &steps)
        }
    }

    /// Appends a few items, each behind those of a longer part that come before it.
    private func append(
        _ few: ArraySlice<Item>, amid part: Part, to steps: inout [ScanStep]
    ) {
        steps.reserveCapacity(steps.count + 2 * few.count + 1)
        part.items.withUnsafeBufferPointer { many in
            var position = 0
            for item in few {
                let end = place(of: item, in: many, from: position)
                append(many, position..<end, isAsStored: part.isAsStored, to: &steps)
                steps.append(item.step)
                position = end
            }
            append(many, position..<many.count, isAsStored: part.isAsStored, to: &steps)
        }
    }

    /// Where an item belongs among others, which is mostly not far behind `start`.
    private func place(
        of item: Item, in items: UnsafeBufferPointer<Item>, from start: Int
    ) -> Int {
        var low = (start..<items.count).firstNearStart { items[$0].prefix >= item.prefix }
        while low < items.count, items[low].prefix == item.prefix, comesFirst(items[low], item) {
            low += 1
        }
        return low
    }

    /// Appends some items. Rows that follow each other where they lie are one step.
    private func append(
        _ items: UnsafeBufferPointer<Item>, _ range: Range<Int>, isAsStored: Bool,
        to steps: inout [ScanStep]
    ) {
        guard let lowest = range.first, let highest = range.last else { return }
        let (first, last) = (items[lowest], items[highest])
        if isAsStored, first.chunk == last.chunk, Int(last.row - first.row) == highest - lowest {
            steps.append(
                ScanStep(
                    source: Int32(first.chunk), start: Int32(first.row), count: Int32(range.count)))
            return
        }
        append(items[range], to: &steps)
    }

    /// Merges from both ends at a time, without branches that the processor would have to guess: most rows of one part
    /// lie between two of the other.
    private func merge(_ one: ArraySlice<Item>, _ other: ArraySlice<Item>) -> [Item] {
        [Item](unsafeUninitializedCapacity: one.count + other.count) { target, count in
            one.withUnsafeBufferPointer { one in
                other.withUnsafeBufferPointer { other in
                    guard var left = one.baseAddress, var right = other.baseAddress,
                        var next = target.baseAddress
                    else { return }
                    count = one.count + other.count
                    var (leftEnd, rightEnd) = (left + one.count, right + other.count)
                    var end = next + count
                    while leftEnd - left > 1, rightEnd - right > 1 {
                        let isLeft = comesFirst(left, right)
                        next.initialize(to: (isLeft ? left : right).pointee)
                        next += 1
                        left += isLeft ? 1 : 0
                        right += isLeft ? 0 : 1
                        let isRight = comesFirst(leftEnd - 1, rightEnd - 1)
                        end -= 1
                        end.initialize(to: (isRight ? rightEnd - 1 : leftEnd - 1).pointee)
                        leftEnd -= isRight ? 0 : 1
                        rightEnd -= isRight ? 1 : 0
                    }
                    while left < leftEnd, right < rightEnd {
                        let isLeft = comesFirst(left, right)
                        next.initialize(to: (isLeft ? left : right).pointee)
                        next += 1
                        left += isLeft ? 1 : 0
                        right += isLeft ? 0 : 1
                    }
                    next.initialize(from: left, count: leftEnd - left)
                    (next + (leftEnd - left)).initialize(from: right, count: rightEnd - right)
                }
            }
        }
    }

    @inline(__always)
    private func comesFirst(_ left: UnsafePointer<Item>, _ right: UnsafePointer<Item>) -> Bool {
        let (prefix, other) = (left.pointee.prefix, right.pointee.prefix)
        return prefix == other ? comesFirst(left.pointee, right.pointee) : prefix < other
    }

    /// Compares the whole keys of rows with equal prefixes.
    @inline(never)
    private func comesFirst(_ left: Item, _ right: Item) -> Bool {
        guard let keys = keys[Int(left.chunk)], let others = self.keys[Int(right.chunk)],
            !keys.havePrefixOnly
        else { return true }
        let order = keys.withKey(Int(left.row) - firstKeyRows[Int(left.chunk)]) { key in
            others.withKey(Int(right.row) - firstKeyRows[Int(right.chunk)]) {
                ChunkKeys.compare(key, $0)
            }
        }
        return descending ? order > 0 : order < 0
    }

    /// Appends items. Rows that follow each other where they lie are one step.
    private func append(_ items: some Collection<Item>, to steps: inout [ScanStep]) {
        var last = ScanStep(source: -1, start: 0, count: 0)
        for item in items {
            let (chunk, row) = (Int32(item.chunk), Int32(item.row))
            if chunk == last.source, row == last.start + last.count {
                last.count += 1
            } else {
                if last.count > 0 { steps.append(last) }
                last = ScanStep(source: chunk, start: row, count: 1)
            }
        }
        if last.count > 0 { steps.append(last) }
    }
}

extension Range<Int> {
    /// The first position that fulfils a condition which holds for the last ones only, or the end: quickly if that isn't far.
    @inline(__always)
    fileprivate func firstNearStart(where holds: (Int) -> Bool) -> Int {
        var low = lowerBound
        var count = 16
        while low + count <= upperBound, !holds(low + count - 1) {
            low += count
            count *= 2
        }
        count = Swift.min(count, upperBound - low)
        // Without a branch that the processor would have to guess.
        while count > 0 {
            let half = (count + 1) / 2
            low += holds(low + half - 1) ? 0 : half
            count -= half
        }
        return low
    }
}

extension ChunkRows {
    fileprivate var isInKeyOrder: Bool { keys.map { keyOrder(of: $0).isStored } ?? true }

    /// Whether the first eight bytes of the last row's key are less than some.
    fileprivate func end(before prefix: UInt64) throws(StoreError) -> Bool {
        if let keys { return keys.prefix(rowCount - 1) < prefix }
        if let prefixes = stored?.file.keyPrefixes, prefixes.upperBound < prefix { return true }
        return try readKeys(of: [rowCount - 1]).prefix(0) < prefix
    }
}
