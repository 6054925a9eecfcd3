package import MarbleArrow
import MarbleArrowNIO
package import NIOCore

/// One message of a stream: an Arrow IPC message, metadata, or both.
package struct StreamMessage: Sendable {
    package var header: ByteBuffer
    package var body: ByteBuffer
    package var appMetadata: ByteBuffer

    package init(
        header: ByteBuffer = ByteBuffer(), body: ByteBuffer = ByteBuffer(),
        appMetadata: ByteBuffer = ByteBuffer()
    ) {
        (self.header, self.body, self.appMetadata) = (header, body, appMetadata)
    }

    package init(schema: ArrowSchema) {
        self.init(header: ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)))
    }

    /// Copies the batch's buffers once. Metadata for a client needs a batch, if only an empty one, or pyarrow returns no data.
    package init(batch: ArrowRecordBatch, appMetadata: ByteBuffer = ByteBuffer()) {
        let (header, body) = ArrowIPC.encodeRecordBatch(batch).buffers
        self.init(header: header, body: body, appMetadata: appMetadata)
    }

    package var byteCount: Int {
        header.readableBytes + body.readableBytes + appMetadata.readableBytes
    }

    /// The record batch in this message, fully validated against a schema.
    package func batch(of schema: ArrowSchema) throws(ArrowError) -> ArrowRecordBatch {
        try ArrowIPC.decodeRecordBatch(
            header: ArrowBuffer(header), body: ArrowBuffer(body), schema: schema)
    }
}
