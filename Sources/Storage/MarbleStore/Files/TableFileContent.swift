package import MarbleArrow
import MarbleEnvironment

/// The bytes of one copy of a table file, and the location of its indexes. Copies of a file have the same rows and the same first
/// index, but each node chooses its own encoding.
package final class TableFileContent: Sendable {
    let bytes: ArrowBuffer
    /// Has not read the dictionaries.
    let footer: ArrowFileReader
    let indexOffset: Int
    let index: ArrowBuffer
    /// The checksum that the footer gives for the index, which the caller verifies.
    let checksum: UInt32
    /// Nil for a plain file.
    let encoding: EncodingIndex?

    /// Reads the footer and the encoding index. Throws `damaged` if one of them is corrupt.
    package init(_ bytes: ArrowBuffer, name: String) throws(StoreError) {
        self.bytes = bytes
        do throws(ArrowError) { footer = try ArrowFileReader(footerOf: bytes) } catch {
            throw StoreError(.damaged, "the table file \(name) is damaged", cause: error)
        }
        let words = footer.metadata[TableFileFormat.indexMetadataKey]?.split(separator: " ") ?? []
        let place: [Int] = words.compactMap { Int($0) }.filter { $0 >= 0 }
        guard place.count == words.count, place.count == 3 || place.count == 5,
            let checksum = UInt32(exactly: place[2]), place[0] <= bytes.count,
            place[1] <= bytes.count - place[0]
        else { throw TableFileIndex.damaged(name) }
        indexOffset = place[0]
        index = bytes.slice(offset: place[0], count: place[1])
        self.checksum = checksum
        guard place.count == 5 else {
            encoding = nil
            return
        }
        let start: Int = place[0] + place[1]
        guard place[3] <= bytes.count - start else { throw TableFileIndex.damaged(name) }
        let second: ArrowBuffer = bytes.slice(offset: start, count: place[3])
        guard second.withUnsafeBytes({ CRC32C.checksum($0) }) == place[4],
            let encoding = try? EncodingIndex(second, of: bytes, batchCount: footer.batchCount)
        else { throw TableFileIndex.damaged(name) }
        self.encoding = encoding
    }

    convenience init(_ mapping: FileMapping, name: String) throws(StoreError) {
        try self.init(ArrowBuffer(owner: mapping, bytes: mapping.bytes), name: name)
    }

    package var isEncoded: Bool { encoding != nil }

    /// The schema of the decoded rows.
    var schema: ArrowSchema { encoding?.schema ?? footer.schema }

    var hasIntactIndex: Bool { index.withUnsafeBytes { CRC32C.checksum($0) } == checksum }

    /// The size of a batch's body in a plain file, which is the same on all replicas.
    func plainByteCount(ofBatch number: Int) -> Int {
        encoding?.plainByteCounts[number] ?? footer.bodyByteCount(at: number)
    }

    /// Reads a batch of a plain file, without comparing checksums. The footer is read again, because it may have been repaired.
    func plainBatch(_ number: Int) throws(ArrowError) -> ArrowRecordBatch {
        let reader = try ArrowFileReader(bytes, validation: .structure)
        guard number < reader.batchCount else { throw .corruptEncoding }
        return try reader.batch(at: number)
    }

    /// Compares columns of a plain batch with the index. No checksum covers the metadata that locates their buffers, so every
    /// process that reads the metadata must do this itself.
    private func areIntact(_ positions: [Int], of batch: ArrowRecordBatch, number: Int) -> Bool {
        let width = 1 + batch.columns.count
        guard let section = try? TableFileIndex(index, file: "")[.batches],
            section.count == footer.batchCount * width * 4,
            section.load(UInt32.self, at: number * width) == batch.rowCount
        else { return false }
        return positions.allSatisfy {
            batch.columns[$0].checksum == section.load(UInt32.self, at: number * width + 1 + $0)
                && batch.columns[$0].hasTrueNullCounts
        }
    }

    /// Returns columns of a batch. Throws `malformed` if they do not exist or are corrupt.
    ///
    /// - Parameter verifies: whether to compare the checksums.
    package func columns(_ positions: [Int], ofBatch number: Int, verifies: Bool = false)
        throws(ArrowError) -> (
            columns: [EncodedColumn], rowCount: Int
        )
    {
        guard number >= 0, number < footer.batchCount, !positions.isEmpty,
            positions.allSatisfy(schema.fields.indices.contains)
        else {
            throw ArrowError(.malformed, "batch \(number) or one of its columns does not exist")
        }
        guard let encoding else {
            let batch: ArrowRecordBatch =
                try footer.schema.hasDictionaries ? plainBatch(number) : footer.batch(at: number)
            guard !verifies || areIntact(positions, of: batch, number: number) else {
                throw ArrowError(.malformed, "batch \(number) is damaged")
            }
            return (positions.map { EncodedColumn(batch.columns[$0]) }, batch.rowCount)
        }
        var (columns, rowCount): ([EncodedColumn], Int) = ([], .max)
        for position in positions {
            let found = try encoding.column(
                position, ofBatch: number, verifies ? .checksums : .none)
            columns.append(found.column)
            rowCount = min(rowCount, found.rowCount)
        }
        return (columns, rowCount)
    }
}
