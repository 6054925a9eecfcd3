package import MarbleArrow
package import NIOCore

/// Arrow values as the messages that a `do_get` sends.
extension FlightData {
    package init(schema: ArrowSchema) {
        self.init(dataHeader: ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)))
    }

    /// The batch's buffers are copied once, behind each other, into the message's body.
    package init(batch: ArrowRecordBatch) {
        let encoded = ArrowIPC.encodeRecordBatch(batch)
        var body = ByteBufferAllocator().buffer(capacity: encoded.bodyByteCount)
        for segment in encoded.segments {
            segment.withUnsafeBytes { _ = body.writeBytes($0) }
        }
        self.init(dataHeader: ByteBuffer(bytes: encoded.header), dataBody: body)
    }

    /// A read's last message: what was read, beside a batch without rows. pyarrow's loop over chunks takes
    /// it for a batch like the others, where metadata alone would have none.
    package init(summary: ByteBuffer, schema: ArrowSchema) {
        self.init(batch: .empty(schema))
        appMetadata = summary
    }
}

extension FlightWriter {
    /// - Parameter isFollowed: whether the next message, or the end of the call, comes at once.
    package func write(_ element: Element, isFollowed: Bool) async throws(FlightError) {
        if isFollowed { try await gather(element) } else { try await write(element) }
    }
}
