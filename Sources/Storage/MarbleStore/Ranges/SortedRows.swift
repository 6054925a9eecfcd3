import MarbleArrow
import MarbleQuery

/// A table file, or a chunk in memory, as a sequence of rows in key order. It reads a file's batches only when it needs them.
final class SortedRows {
    private let chunks: [(place: Int, chunk: RowChunk)]
    /// The position of each chunk's first row, and finally the number of rows.
    private var starts: [Int] = [0]
    private let memory: (keys: ChunkKeys, order: KeyOrder)?
    private var checked: [SearchedKeys?]
    private var firstKeys: [[UInt8]?]

    var count: Int { starts[chunks.count] }

    /// Those of a table with a primary key.
    static func all(in capture: TableCapture) -> [SortedRows] {
        let files = capture.placedFiles.map { $0.places.map { Int($0) } }
        let others = Set(capture.chunks.indices).subtracting(files.joined()).sorted()
        return (files + others.map { [$0] }).compactMap { places in
            let live = places.compactMap { place in
                capture.chunks[place].flatMap { $0.liveCount > 0 ? (place, $0) : nil }
            }
            return live.isEmpty ? nil : SortedRows(live)
        }
    }

    private init(_ chunks: [(place: Int, chunk: RowChunk)]) {
        self.chunks = chunks
        for (_, chunk) in chunks { starts.append(starts[starts.count - 1] + chunk.rowCount) }
        let first = chunks[0].chunk.rows
        memory = first.keys.map { ($0, first.keyOrder(of: $0)) }
        precondition(memory != nil || first.stored != nil, "rows in memory have their keys")
        (checked, firstKeys) = (chunks.map { _ in nil }, chunks.map { _ in nil })
    }

    /// The first position in a range whose key is not less than some bytes.
    func position(from key: [UInt8], in range: Range<Int>) throws(StoreError) -> Int {
        guard !range.isEmpty else { return range.lowerBound }
        if let (keys, order) = memory {
            return key.withUnsafeBytes { key in
                // Searches ascend, so the row is usually near.
                var (low, high, step) = (range.lowerBound, range.upperBound, 1)
                while low < high {
                    let middle = min(low + step - 1, (low + high) / 2)
                    if keys.withKey(order.row(at: middle), { ChunkKeys.compare($0, key) }) < 0 {
                        (low, step) = (middle + 1, 2 * step)
                    } else {
                        high = middle
                    }
                }
                return low
            }
        }
        var (low, high) = (locate(range.lowerBound).number, locate(range.upperBound - 1).number)
        while low < high {
            let middle = (low + high + 1) / 2
            if firstKeys[middle] == nil { firstKeys[middle] = try self.key(at: starts[middle]) }
            if firstKeys[middle]?.precedes(key) == true { low = middle } else { high = middle - 1 }
        }
        let (start, own) = (starts[low], range.clamped(to: starts[low]..<starts[low + 1]))
        return try key.withUnsafeBufferPointer { (key) throws(StoreError) in
            try rows(low).firstRow(
                from: UnsafeRawBufferPointer(key),
                in: own.lowerBound - start..<own.upperBound - start
            ) + start
        }
    }

    func key(at position: Int) throws(StoreError) -> [UInt8] {
        let (number, row) = locate(position)
        if let keys = memory?.keys { return keys.withKey(row) { Array($0) } }
        return try rows(number).key(of: row)
    }

    func isLive(_ position: Int) -> Bool {
        let (number, row) = locate(position)
        return chunks[number].chunk.isLive(row)
    }

    /// Adds the live rows of a range to the lists of their chunks.
    func list(_ range: Range<Int>, in lists: inout [[Int]]) {
        for position in range {
            let (number, row) = locate(position)
            if chunks[number].chunk.isLive(row) { lists[chunks[number].place].append(row) }
        }
    }

    private func locate(_ position: Int) -> (number: Int, row: Int) {
        if let order = memory?.order { return (0, order.row(at: position)) }
        let number = starts.indices.partitionPoint { starts[$0] > position } - 1
        return (number, position - starts[number])
    }

    private func rows(_ number: Int) throws(StoreError) -> SearchedKeys {
        if let known = checked[number] { return known }
        let rows = try SearchedKeys(chunks[number].chunk.rows)
        checked[number] = rows
        return rows
    }
}

extension [UInt8] {
    /// Whether the bytes of one key sort before those of another.
    func precedes(_ other: [UInt8]) -> Bool {
        withUnsafeBytes { own in other.withUnsafeBytes { ChunkKeys.compare(own, $0) < 0 } }
    }
}
