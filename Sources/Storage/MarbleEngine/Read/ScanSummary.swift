internal import MarbleDB
internal import MarbleJSON
internal import MarbleStore
internal import NIOCore

/// What a scan has examined and skipped, as the last message of a read reports it.
struct ScanSummary: Sendable, Equatable {
    var rowsScanned = 0
    var byteCount = 0
    var batchCount = 0
    var skippedBatchCount = 0
    var fileCount = 0
    var skippedFileCount = 0

    private static var members: [(name: String, path: WritableKeyPath<Self, Int>)] {
        [
            ("rows_scanned", \.rowsScanned), ("bytes", \.byteCount), ("batches", \.batchCount),
            ("batches_skipped", \.skippedBatchCount), ("files", \.fileCount),
            ("files_skipped", \.skippedFileCount),
        ]
    }

    init() {}

    /// - Parameter isExplained: whether to report what the whole scan would examine, instead of what it has so far.
    init(_ scan: TableScan, isExplained: Bool) {
        let extent = isExplained ? scan.extent : scan.extentSoFar
        rowsScanned = isExplained ? extent.rowCount : scan.rowsScanned
        (byteCount, batchCount, fileCount) = (extent.byteCount, extent.batchCount, extent.fileCount)
        (skippedBatchCount, skippedFileCount) = (extent.skippedBatchCount, extent.skippedFileCount)
    }

    /// Parses another node's summary.
    init(json: ByteBuffer) throws {
        let value = try JSONValue(parsing: json, subject: "the summary")
        for (name, path) in Self.members {
            guard let count = value[name]?.integerValue, (0..<1 << 56).contains(count) else {
                throw EngineError.malformedCutMessage
            }
            self[keyPath: path] = Int(count)
        }
    }

    mutating func add(_ other: ScanSummary) {
        for (_, path) in Self.members { self[keyPath: path] += other[keyPath: path] }
    }

    /// - Parameter rowCount: the number of rows that were returned.
    func json(index: UInt64, rowCount: Int) -> ByteBuffer {
        JSONWriter.object { writer in
            writer.member("index", index)
            writer.member("rows", rowCount)
            writer.member("rows_scanned", rowsScanned)
            writer.member("bytes", byteCount)
            writer.member("batches", batchCount)
            writer.member("batches_skipped", skippedBatchCount)
            writer.member("files", fileCount)
            writer.member("files_skipped", skippedFileCount)
        }
    }
}
