/// The metadata of an IPC message, from `FlightData.data_header` or from a stream.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ArrowMessage: Sendable {
    /// The first message of a stream.
    case schema(ArrowSchema)
    /// A record batch, whose values are in the message body.
    case recordBatch(RecordBatchHeader)
    /// A dictionary for later record batches, whose values are in the message body.
    case dictionaryBatch(DictionaryBatchHeader)

    /// The size in bytes of the body that follows the metadata in a stream.
    public var bodyByteCount: Int {
        switch self {
        case .schema: 0
        case .recordBatch(let header): header.bodyByteCount
        case .dictionaryBatch(let header): header.values.bodyByteCount
        }
    }
}

/// The metadata of a dictionary batch.
public struct DictionaryBatchHeader: Sendable {
    /// The dictionary's ID in the schema.
    public let id: Int64
    /// Whether the values extend the existing dictionary instead of replacing it.
    public let isDelta: Bool
    /// The values: a record batch of one column.
    public let values: RecordBatchHeader
}

/// The metadata of a record batch, read in place. It locates each column's buffers in the body.
public struct RecordBatchHeader: Sendable {
    /// The declared number of rows, from 0 to `ArrowLimits.rowCountMax`.
    public let rowCount: Int
    /// The declared size of the body in bytes, at least 0.
    public let bodyByteCount: Int
    /// The number of columns, including nested columns.
    public let nodeCount: Int
    /// The number of buffers.
    public let bufferCount: Int

    /// The compression codec of the buffers, or nil if they are uncompressed.
    public let compression: ArrowCompressionCodec?

    /// The message's metadata, as it was read.
    public let metadata: ArrowBuffer
    let nodesPosition: Int
    let buffersPosition: Int
    let variadicPosition: Int
    /// How many view columns say how many buffers they have.
    let variadicCount: Int
    /// Whether unions have a validity bitmap, as before version V5.
    let hasUnionValidity: Bool

    /// How many buffers the `index`-th view column points to. `index` is below `variadicCount`.
    func variadicBufferCount(_ index: Int) -> Int64 {
        defer { withExtendedLifetime(metadata.owner) {} }
        let position = variadicPosition + index * MemoryLayout<Int64>.size
        return Int64(
            littleEndian: metadata.base.loadUnaligned(fromByteOffset: position, as: Int64.self))
    }

    /// The lengths of the `index`-th column. `index` is below `nodeCount`.
    @inline(__always)
    func node(_ index: Int) -> (length: Int64, nullCount: Int64) {
        pair(nodesPosition + index * ArrowFormat.nodeByteCount)
    }

    /// Where the `index`-th buffer claims to lie in the body. `index` is below `bufferCount`.
    @inline(__always)
    func buffer(_ index: Int) -> (offset: Int64, byteCount: Int64) {
        pair(buffersPosition + index * ArrowFormat.bufferByteCount)
    }

    /// The vectors were checked to lie inside the metadata when the header was read.
    @inline(__always)
    private func pair(_ position: Int) -> (Int64, Int64) {
        defer { withExtendedLifetime(metadata.owner) {} }
        let base = metadata.base + position
        return (
            Int64(littleEndian: base.loadUnaligned(as: Int64.self)),
            Int64(littleEndian: base.loadUnaligned(fromByteOffset: 8, as: Int64.self))
        )
    }
}
