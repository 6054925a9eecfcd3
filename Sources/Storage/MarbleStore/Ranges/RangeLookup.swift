package import MarbleArrow

/// Finds many ranges, and their neighbors, in a table whose primary key is a partition, an order and a 64-bit number.
///
/// The first two are strings or binary values. Rows that agree in both are *peers*, and are always found together.
package struct RangeLookup {
    /// The rows of the current partition in one file or chunk.
    private struct Cursor {
        let rows: SortedRows
        let end: Int
        /// The rows before it have been listed, or can no longer be needed.
        var next: Int
    }

    private let capture: TableCapture
    private let sequences: [SortedRows]
    private let margins: (before: Int, after: Int)
    private var found: [[Int]]
    private var cursors: [Cursor] = []

    /// - Parameters:
    ///   - before: how many groups of peers before each range are found too, as far as its partition has them.
    ///   - after: the same after each range.
    package init(in capture: TableCapture, before: Int, after: Int) {
        (self.capture, sequences, margins) = (capture, SortedRows.all(in: capture), (before, after))
        found = capture.chunks.map { _ in [] }
    }

    /// Each row once, however many ranges have it.
    package var rows: FoundRows {
        FoundRows(
            found.map { listed in
                let rows = listed.sorted()
                return rows.indices.filter { $0 == 0 || rows[$0 - 1] != rows[$0] }.map { rows[$0] }
            }, in: capture)
    }

    /// - Parameter ranges: the partition, and the lowest and the highest order, without nulls. They can overlap.
    package mutating func add(_ ranges: ArrowRecordBatch) throws(StoreError) {
        guard ranges.rowCount > 0, !sequences.isEmpty else { return }
        let partitions = ChunkKeys(of: ranges, columns: [0])
        let (lows, highs) = (
            ChunkKeys(of: ranges, columns: [0, 1]), ChunkKeys(of: ranges, columns: [0, 2])
        )
        let order = KeyOrder(sorting: lows)
        var starts = sequences.map { _ in 0 }
        var partition: [UInt8] = []
        // The groups that have been listed beyond the ranges so far.
        var ahead: ArraySlice<[UInt8]> = []
        for row in (0..<ranges.rowCount).lazy.map(order.row(at:)) {
            if !partitions.withKey(row, { $0.elementsEqual(partition) }) {
                (partition, ahead) = (partitions.withKey(row) { Array($0) }, [])
                try open(partition, from: &starts)
            }
            guard !cursors.isEmpty else { continue }
            try skip(to: lows.withKey(row) { Array($0) })
            let end = Self.successor(highs.withKey(row) { Array($0) })
            try list(until: end)
            ahead = ahead.drop { $0.precedes(end) }
            while ahead.count < margins.after, let group = try nextGroup() {
                try list(until: Self.successor(group))
                ahead.append(group)
            }
            cursors.removeAll { $0.next == $0.end }
        }
    }

    /// The lowest bytes after all keys that begin with some columns, of which the last has a terminator.
    private static func successor(_ prefix: consuming [UInt8]) -> [UInt8] {
        prefix[prefix.count - 1] += 1
        return prefix
    }

    private static func group(at position: Int, of rows: SortedRows) throws(StoreError) -> [UInt8] {
        var key = try rows.key(at: position)
        key.removeLast(MemoryLayout<Int64>.size)
        return key
    }

    private mutating func open(_ partition: [UInt8], from starts: inout [Int]) throws(StoreError) {
        cursors.removeAll(keepingCapacity: true)
        let successor = Self.successor(partition)
        for (number, rows) in sequences.enumerated() {
            let start = try rows.position(from: partition, in: starts[number]..<rows.count)
            let end = try rows.position(from: successor, in: start..<rows.count)
            starts[number] = end
            if start < end { cursors.append(Cursor(rows: rows, end: end, next: start)) }
        }
    }

    /// Advances to the start of a range, and lists the last groups that it passes. Earlier ranges have listed those further back.
    private mutating func skip(to low: [UInt8]) throws(StoreError) {
        var passed: [(rows: SortedRows, range: Range<Int>, last: [UInt8])] = []
        func pass(_ range: Range<Int>, of rows: SortedRows) throws(StoreError) {
            guard let last = range.last(where: rows.isLive) else { return }
            passed.append((rows, range.lowerBound..<last + 1, try Self.group(at: last, of: rows)))
        }
        for number in cursors.indices {
            let own = cursors[number]
            cursors[number].next = try own.rows.position(from: low, in: own.next..<own.end)
            if margins.before > 0 { try pass(own.next..<cursors[number].next, of: own.rows) }
        }
        for _ in 0..<margins.before {
            guard let group = passed.lazy.map(\.last).max(by: { $0.precedes($1) }) else { return }
            while let number = passed.firstIndex(where: { $0.last == group }) {
                let (rows, range, _) = passed.remove(at: number)
                rows.list(range.suffix(1), in: &found)
                try pass(range.dropLast(), of: rows)
            }
        }
    }

    private mutating func list(until key: [UInt8]) throws(StoreError) {
        for number in cursors.indices {
            let own = cursors[number]
            cursors[number].next = try own.rows.position(from: key, in: own.next..<own.end)
            own.rows.list(own.next..<cursors[number].next, in: &found)
        }
    }

    private mutating func nextGroup() throws(StoreError) -> [UInt8]? {
        var lowest: [UInt8]?
        for number in cursors.indices {
            let own = cursors[number]
            cursors[number].next = (own.next..<own.end).first(where: own.rows.isLive) ?? own.end
            guard cursors[number].next < own.end else { continue }
            let group = try Self.group(at: cursors[number].next, of: own.rows)
            if lowest.map(group.precedes) ?? true { lowest = group }
        }
        return lowest
    }
}
