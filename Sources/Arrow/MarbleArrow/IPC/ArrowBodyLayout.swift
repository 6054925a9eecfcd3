/// The nodes and buffers of an array as an IPC message lists them: depth first, and narrowed to the array's rows.
package struct ArrowFlattenedArray {
    package let nodes: [(length: Int, nullCount: Int)]
    package let buffers: [ArrowBuffer]
    /// The number of data buffers of each view array.
    package let variadicCounts: [Int]

    package init(_ array: ArrowArray) {
        var collector = RecordBatchCollector()
        collector.append(array)
        nodes = collector.nodes
        buffers = collector.buffers
        variadicCounts = collector.variadicCounts
    }
}

/// The body of a record batch or dictionary batch, for a writer that encodes and compresses the buffers itself.
package struct ArrowBodyLayout {
    package var nodes: [(length: Int, nullCount: Int)] = []
    package var variadicCounts: [Int] = []
    package private(set) var byteCount: Int = 0
    private var buffers: [(offset: Int, byteCount: Int)] = []
    private var segments: [ArrowBuffer] = []
    private let rowCount: Int
    private let codec: ArrowCompressionCodec?

    package init(rowCount: Int, codec: ArrowCompressionCodec?) {
        self.rowCount = rowCount
        self.codec = codec
    }

    /// Appends a buffer, and returns the offset of `bytes` in the body.
    ///
    /// - Parameters:
    ///   - uncompressedByteCount: Nil if `bytes` are not compressed.
    ///   - trailerByteCount: The number of bytes at the end that the message does not list as part of the buffer.
    package mutating func append(
        _ bytes: ArrowBuffer, uncompressedByteCount: Int?, trailerByteCount: Int
    ) -> Int {
        let start: Int = byteCount
        if codec != nil, bytes.count > 0 {
            let prefix: Int64 = uncompressedByteCount.map { Int64($0) } ?? ArrowFormat.notCompressed
            append(withUnsafeBytes(of: prefix.littleEndian) { ArrowBuffer(copying: $0) })
        }
        let offset: Int = byteCount
        append(bytes)
        buffers.append((start, byteCount - start - trailerByteCount))
        append(.padding(ArrowFormat.padding(after: bytes.count)))
        return offset
    }

    private mutating func append(_ segment: ArrowBuffer) {
        if segment.count > 0 { segments.append(segment) }
        byteCount += segment.count
    }

    /// - Parameter dictionaryID: Nil for a record batch.
    func message(dictionaryID: Int64?) -> ArrowEncodedRecordBatch {
        var metadata = RecordBatchMetadata(
            RecordBatchCollector(), rowCount: rowCount,
            dictionary: dictionaryID.map { .init(id: $0, isDelta: false) })
        metadata.nodes = nodes.map { (Int64($0.length), Int64($0.nullCount)) }
        metadata.buffers = buffers
        metadata.variadicCounts = variadicCounts.map { Int64($0) }
        metadata.bodyByteCount = byteCount
        metadata.codec = codec
        return ArrowEncodedRecordBatch(
            header: metadata.encode(), segments: segments, bodyByteCount: byteCount)
    }
}
