package import MarbleArrow
package import NIOCore

extension ArrowRecordBatch {
    /// All rows of an Arrow IPC stream that is there as a whole.
    package init(stream: ByteBuffer) throws(ArrowError) {
        var reader = ArrowStreamReader()
        reader.append(ArrowBuffer(stream))
        var batches: [ArrowRecordBatch] = []
        while let event = try reader.next() {
            if case .recordBatch(let batch) = event { batches.append(batch) }
        }
        guard let schema = reader.schema, reader.isAtMessageBoundary else {
            throw ArrowError(.malformed, "the Arrow stream is truncated")
        }
        switch batches.count {
        case 0: self = .empty(schema)
        case 1: self = batches[0]
        default: self = try .concatenate(batches)
        }
    }

    /// The rows as an Arrow IPC stream.
    package func stream() throws(ArrowError) -> ByteBuffer {
        var writer = ArrowStreamWriter(schema: schema)
        try writer.write(self)
        writer.finish()
        return ByteBuffer(copying: writer.takeBytes())
    }
}
