import MarbleArrow
import MarbleEnvironment
import MarbleQuery

/// Writes batches of rows into a table's file, which gets its name once it is complete and durable.
struct TableFileWriter {
    /// Synced in steps, so that the log's syncs never wait for one large flush.
    private static let syncByteCount = 1 << 20
    /// What an Arrow IPC file has ahead of its stream.
    private static let magicByteCount = 8

    private let directory: TableDirectory
    private let name: String
    private let schema: ArrowSchema
    private let keyColumns: [Int]
    private let file: any File
    private let part: String
    private let compresses: Bool
    /// Writes a plain file, or measures what it would be.
    private var writer: ArrowFileWriter
    /// Nil for a plain file, which the first batch decides.
    private var encoder: TableFileEncoder?
    /// Checksums are of what a reader finds: writing may lay a column out anew.
    private var reader = ArrowStreamReader(bodyByteCountMax: .max, validation: .structure)
    private var offset: UInt64 = 0
    private var unsyncedByteCount = 0
    private(set) var rowCount = 0

    private var batches: [UInt8] = []
    private var statistics: [UInt8] = []
    private var samples: [UInt8] = []
    private var hashes: [UInt64] = []
    private var firstPrefix: UInt64?
    private var lastPrefix: UInt64 = 0

    init(
        _ directory: TableDirectory, name: String, schema: ArrowSchema, keyColumns: [Int],
        compresses: Bool = true
    ) throws(StoreError) {
        self.compresses = compresses
        self.directory = directory
        self.name = name
        self.schema = schema
        self.keyColumns = keyColumns
        writer = ArrowFileWriter(schema: schema)
        (file, part) = try directory.create(name)
    }

    /// How many bytes the file would have so far if it were plain, which is the same on all replicas.
    private(set) var plainByteCount = 0

    /// Adds rows, which come behind those before: by their keys, if the table has one.
    mutating func append(_ batch: ArrowRecordBatch) throws(StoreError) {
        var bytes = ArrowBuffer.empty
        let checksums: [UInt32]
        do throws(ArrowError) {
            try writer.write(batch)
            if let encoded = try encode(batch) {
                plainByteCount += writer.discardBytes()
                checksums = encoded
            } else {
                bytes = writer.takeBytes()
                plainByteCount += bytes.count
                checksums = try readBack(bytes).columns.map(\.checksum)
            }
        } catch {
            throw StoreError(.gather, "rows can't be written to \(name)", cause: error)
        }
        batches.append(littleEndian: UInt32(batch.rowCount))
        for checksum in checksums { batches.append(littleEndian: checksum) }
        for column in batch.columns { ColumnStatistics(of: column).append(to: &statistics) }
        rowCount += batch.rowCount
        if !keyColumns.isEmpty { note(ChunkKeys(of: batch, columns: keyColumns)) }
        // Encoding doesn't use the disk, but counts towards the share of the CPU.
        if encoder == nil { try write(bytes) } else { directory.pause(.zero) }
    }

    /// Encodes a batch, and returns the checksums that its columns would have in a plain file; nil if the file is plain.
    private mutating func encode(_ batch: ArrowRecordBatch) throws(ArrowError) -> [UInt32]? {
        guard encoder != nil || (compresses && rowCount == 0) else { return nil }
        let columns: [[ArrowBuffer]] = batch.columns.map { ArrowFlattenedArray($0).buffers }
        let byteCount: Int = columns.joined().reduce(0) { $0 + ($1.count + 7) / 8 * 8 }
        if rowCount == 0 {
            encoder = try TableFileEncoder(
                first: batch, plainByteCount: byteCount, schema: schema, keyColumns: keyColumns)
            if encoder == nil { return nil }
        } else {
            try encoder?.append(batch, plainByteCount: byteCount)
        }
        return columns.map { buffers in
            buffers.reduce(0) { sum, buffer in
                buffer.withUnsafeBytes { CRC32C.checksum($0, continuing: sum) }
            }
        }
    }

    /// The batch in the file's next bytes.
    private mutating func readBack(_ bytes: ArrowBuffer) throws(ArrowError) -> ArrowRecordBatch {
        let start = offset == 0 ? Self.magicByteCount : 0
        reader.append(bytes.slice(offset: start, count: bytes.count - start))
        while let event = try reader.next() {
            if case .recordBatch(let batch) = event { return batch }
        }
        preconditionFailure("a batch was written to \(name), and isn't there")
    }

    private mutating func note(_ keys: ChunkKeys) {
        for row in 0..<keys.count {
            hashes.append(keys.storedHash(row))
            if row % TableFileFormat.sampleDistance == 0 {
                samples.append(littleEndian: keys.prefix(row))
            }
        }
        if firstPrefix == nil { firstPrefix = keys.prefix(0) }
        lastPrefix = keys.prefix(keys.count - 1)
    }

    /// Makes the file durable, and opens it.
    mutating func finish() throws(StoreError) -> TableFile {
        var index = TableFileIndexWriter()
        index.append(.batches, batches)
        index.append(.statistics, statistics)
        if let firstPrefix {
            var range: [UInt8] = []
            range.append(littleEndian: firstPrefix)
            range.append(littleEndian: lastPrefix)
            index.append(.keyRange, range)
            index.append(.keySamples, samples)
            var filter = KeyFilterBuilder(keyCount: hashes.count)
            for hash in hashes { filter.insert(hash) }
            index.append(.keyFilter, filter.bytes)
        }
        let checksum = index.bytes.withUnsafeBytes { CRC32C.checksum($0) }
        if let encoder = encoder.take() {
            try encoder.finish(index: index.bytes, checksum: checksum) {
                (bytes) throws(StoreError) in try write(bytes)
            }
        } else {
            writer.finish(
                behind: ArrowBuffer(index.bytes), metadataKey: TableFileFormat.indexMetadataKey
            ) { offset in "\(offset) \(index.bytes.count) \(checksum)" }
            try write(writer.takeBytes())
        }
        directory.counters.add { $0.fileCount += 1 }
        return try directory.finish(
            file, part, as: name + TableFileFormat.nameEnd(checksum: checksum), schema: schema,
            keyColumns: keyColumns)
    }

    /// Removes what was written.
    func abandon() { directory.abandon(file, part) }

    private mutating func write(_ bytes: ArrowBuffer) throws(StoreError) {
        var start = 0
        while start < bytes.count {
            let count = min(Self.syncByteCount, bytes.count - start)
            try writeStep(bytes.slice(offset: start, count: count))
            start += count
        }
    }

    private mutating func writeStep(_ bytes: ArrowBuffer) throws(StoreError) {
        let began = ContinuousClock.now
        do throws(FileSystemError) {
            try bytes.withUnsafeBytes { (bytes) throws(FileSystemError) in
                try file.write(bytes, at: offset)
            }
            offset += UInt64(bytes.count)
            unsyncedByteCount += bytes.count
            if unsyncedByteCount >= Self.syncByteCount {
                unsyncedByteCount = 0
                try file.sync()
            }
        } catch {
            throw StoreError(error)
        }
        directory.counters.add { $0.writtenByteCount += bytes.count }
        directory.pause(ContinuousClock.now - began)
    }
}
