import MarbleArrow

/// Moves the memtable rows that only scans, pins and snapshots still need into temporary files. Their readers continue unchanged.
package struct RetainedMemtables: Sendable {
    /// For how many reviews in a row the retained rows have exceeded the lasting limit.
    private var excessCount: Int = 0
    /// The rows that are due to move, the oldest first.
    private var due: [MemtableChunks.Reference] = []
    /// For how many more reviews no spill is due, and how long the last such pause was.
    private var pausedCount: Int = 0
    private var pauseCount: Int = 0

    /// Most readers end within so many reviews, so writing their rows would be wasted.
    private static let patienceCount: Int = 8
    /// The reviews that pass after a failed spill.
    private static let pauseCounts: ClosedRange<Int> = 4...128
    /// A file takes its space until its last chunk is released.
    private static let fileByteCountMax: Int = 16 << 20

    package init() {}

    /// Returns whether `spill` is due. Call it several times per second.
    ///
    /// - Parameters:
    ///   - lasting: how many bytes may stay in memory for any time. The indexes of moved rows may take half as much again.
    ///   - brief: how many may stay for a few reviews.
    ///   - tables: returns the current rows of all tables.
    package mutating func review(
        _ chunks: MemtableChunks, lasting: Int, brief: Int, tables: () -> [TableCapture]
    ) -> Bool {
        var retained = chunks.all
        Self.limitIndexes(of: retained.filter { $0.file != nil }, toByteCount: lasting / 2)
        retained.removeAll { $0.file != nil }
        if Self.byteCount(of: retained) > lasting {
            var current: Set<ObjectIdentifier> = []
            for table in tables() {
                for case let rows? in table.chunks.lazy.map({ $0?.rows.memtableRows }) {
                    current.insert(ObjectIdentifier(rows))
                }
            }
            retained.removeAll { current.contains(ObjectIdentifier($0)) }
        }
        let byteCount = Self.byteCount(of: retained)
        excessCount = byteCount > lasting ? excessCount + 1 : 0
        if byteCount <= lasting { (pausedCount, pauseCount) = (0, 0) }
        guard pausedCount == 0 else {
            pausedCount -= 1
            return false
        }
        guard byteCount > brief || excessCount > Self.patienceCount else { return false }
        due = retained.map { MemtableChunks.Reference(rows: $0) }
        excessCount = 0
        return true
    }

    /// Delays the next spill. The pause doubles with each failure, until the retained rows are within their limit again.
    package mutating func noteFailure() {
        pauseCount = min(
            max(2 * pauseCount, Self.pauseCounts.lowerBound), Self.pauseCounts.upperBound)
        pausedCount = pauseCount
    }

    /// Writes the rows that the last review has found, unless they were freed meanwhile. It blocks.
    package func spill(to directory: TableDirectory) throws(StoreError) {
        var rest = due
        while !rest.isEmpty {
            var group: [MemtableRows] = []
            var schema: ArrowSchema?
            var byteCount = 0
            rest = rest.filter { reference in
                guard byteCount < Self.fileByteCountMax else { return true }
                guard let rows = reference.rows else { return false }
                if schema == nil { schema = rows.batch.schema }
                guard rows.batch.schema == schema else { return true }
                group.append(rows)
                byteCount += rows.byteCount
                return false
            }
            if let schema { try Self.move(group, of: schema, to: directory) }
        }
    }

    /// Releases the indexes of the oldest chunks first, and their filters last.
    private static func limitIndexes(of chunks: [MemtableRows], toByteCount byteCountMax: Int) {
        var excess = chunks.reduce(-byteCountMax) { $0 + $1.indexByteCount }
        for includesFilters in [false, true] {
            for rows in chunks where excess > 0 {
                excess -= rows.indexByteCount
                rows.releaseIndexes(includesFilters: includesFilters)
                excess += rows.indexByteCount
            }
        }
    }

    private static func move(
        _ chunks: [MemtableRows], of schema: ArrowSchema, to directory: TableDirectory
    ) throws(StoreError) {
        var writer = try TableFileWriter(
            directory, name: "\(TableFileFormat.spillName)-0", schema: schema, keyColumns: [],
            compresses: false)
        let file: TableFile
        do throws(StoreError) {
            for rows in chunks { try writer.append(rows.batch) }
            file = try writer.finish()
        } catch {
            writer.abandon()
            throw error
        }
        for (rows, stored) in zip(chunks, file.chunks.compactMap(\.stored)) {
            try rows.move(to: stored)
        }
    }

    private static func byteCount(of chunks: [MemtableRows]) -> Int {
        chunks.reduce(0) { $0 + $1.byteCount }
    }
}
