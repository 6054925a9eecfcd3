import MarbleReplication
import NIOCore

@testable import MarbleDB

extension TableWriter {
    /// Validates one message, and divides its batch among the shards.
    func pieces(
        dataHeader: ByteBuffer, dataBody: ByteBuffer, appMetadata: ByteBuffer, streamID: UInt64,
        seed: UInt64
    ) throws -> LinkedWriteQueue.Write? {
        try checked(StreamMessage(header: dataHeader, body: dataBody, appMetadata: appMetadata))
            .map { try pieces(of: $0, streamID: streamID, seed: seed) }
    }

    func parts(
        dataHeader: ByteBuffer, dataBody: ByteBuffer, appMetadata: ByteBuffer, streamID: UInt64
    ) throws -> BatchParts? {
        try checked(StreamMessage(header: dataHeader, body: dataBody, appMetadata: appMetadata))
            .map { parts(of: $0, streamID: streamID) }
    }
}
