import MarbleArrow
import MarbleEnvironment

@testable import MarbleStore

/// A table's file, as it comes from another node or a backup: an Arrow IPC file's byte count in two bytes, that file,
/// and an index for it. The checksums are made to fit. The first column is the key, where it can be one.
/// After a byte count of zero, the input goes to `EncodedFileTarget`.
enum TableFileTarget {
    static func run(_ bytes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        var input = FuzzInput(bytes)
        let rows = ArrowBuffer(copying: input.take(Int(input.number(UInt16.self))))
        if rows.isEmpty { return EncodedFileTarget.run(input.takeRest()) }
        do {
            let reader = try ArrowFileReader(rows, uncompressedByteCountMax: 1 << 24)
            guard reader.batchCount <= 8 else { return .refused }
            let (name, mapping) = try file(reader, sections: input.takeRest())
            try TableFile.verify(mapping, name: name, byteCount: UInt64(mapping.bytes.count))
            let key = reader.schema.fields.first
            let keyColumns = key?.type == .int64 || key?.type == .utf8 ? [0] : []
            let file = try TableFile(
                name: name, mapping: mapping, schema: reader.schema, keyColumns: keyColumns,
                markDamaged: {})
            for chunk in file.chunks {
                try chunk.check(columns: nil)
                guard !keyColumns.isEmpty else { continue }
                let keys = try chunk.readKeys()
                let sought = SoughtKeys(keys, rows: (0..<keys.count).map { UInt32($0) })
                for found in try file.find(file.mayHave(sought), of: sought) {
                    precondition(found.row < file.chunks[found.chunk].rowCount)
                }
            }
            return .accepted
        } catch {
            return .refused
        }
    }

    /// - Parameter sections: come behind that of the batches, which they may replace.
    private static func file(
        _ reader: ArrowFileReader, sections: UnsafeRawBufferPointer
    ) throws -> (name: String, mapping: FileMapping) {
        var writer = ArrowFileWriter(schema: reader.schema)
        var batches: [UInt8] = []
        for batch in try reader.batches() {
            try writer.write(batch)
            batches.append(littleEndian: UInt32(batch.rowCount))
            for column in batch.columns { batches.append(littleEndian: column.checksum) }
        }
        var head = TableFileIndexWriter()
        head.append(.batches, batches)
        let index = head.bytes + sections
        let checksum = index.withUnsafeBytes { CRC32C.checksum($0) }
        writer.finish(behind: ArrowBuffer(index), metadataKey: TableFileFormat.indexMetadataKey) {
            "\($0) \(index.count) \(checksum)"
        }
        let file = try VirtualFileSystem().open("/file", .create)
        try writer.takeBytes().withUnsafeBytes { try file.write($0, at: 0) }
        return ("t" + TableFileFormat.nameEnd(checksum: checksum), try file.map())
    }
}
