package import MarbleArrow

/// Counts the rows of an import whose primary key occurred before, in bounded memory.
///
/// It stores a 64-bit hash of each key, up to a limit. Later keys are compared with those, but not with each other.
package struct KeyCensus {
    /// The memory of a row's hash and of its share of the slots.
    static let rowByteCountMax: Int = 32

    private let key: [String]
    private let keyCountMax: Int
    /// Open addressing with linear probing; 0 marks a free slot.
    private var slots: [UInt64]
    private var keyCount = 0
    private var duplicateCount = 0
    private var firstDuplicate: String?
    private var isComplete = true

    /// - Parameter keyCountMax: the default takes 128 MiB.
    package init(key: [String], rowCount: Int, keyCountMax: Int = 12_000_000) {
        self.key = key
        self.keyCountMax = min(rowCount, keyCountMax)
        var slotCount = 16
        while !key.isEmpty, slotCount * 3 < self.keyCountMax * 4 { slotCount *= 2 }
        slots = Array(repeating: 0, count: slotCount)
    }

    /// - Parameter firstRow: the number of rows that precede the batch in its file.
    package mutating func add(_ batch: ArrowRecordBatch, file: String, firstRow: Int) {
        let columns = key.compactMap(batch.column)
        // The cluster supplies the defaults of omitted key columns.
        guard !columns.isEmpty, columns.count == key.count,
            columns.allSatisfy({ $0.type.isOrdered && $0.nullCount == 0 })
        else { return }
        var bytes: [UInt8] = []
        // Hashing first lets the processor overlap the cache misses of the second loop.
        let hashes = (0..<batch.rowCount).map { row in
            bytes.removeAll(keepingCapacity: true)
            for column in columns { column.appendKeyBytes(row, to: &bytes) }
            var hash = ContentHash()
            bytes.withUnsafeBytes { hash.add($0) }
            return max(hash.value, 1)
        }
        for (row, hash) in hashes.enumerated() where !insert(hash) {
            duplicateCount += 1
            guard firstDuplicate == nil else { continue }
            let values = columns.map { $0.shownValue(at: row) ?? "…" }.joined(separator: ", ")
            firstDuplicate = "\(file), row \(firstRow + row + 1), key \(values)"
        }
    }

    /// False if the hash is present.
    private mutating func insert(_ hash: UInt64) -> Bool {
        let mask = slots.count - 1
        var slot = Int(truncatingIfNeeded: hash) & mask
        while slots[slot] != 0 {
            if slots[slot] == hash { return false }
            slot = (slot + 1) & mask
        }
        if keyCount < keyCountMax {
            slots[slot] = hash
            keyCount += 1
        } else {
            isComplete = false
        }
        return true
    }

    package var notes: [String] {
        var notes: [String] = []
        if let firstDuplicate {
            notes.append(
                "warning: \(duplicateCount.counting("row")) shared a key with an earlier row and "
                    + "replaced it (first: \(firstDuplicate))")
        }
        if !isComplete {
            notes.append("only the first \(keyCountMax) keys were checked for duplicates")
        }
        return notes
    }
}
