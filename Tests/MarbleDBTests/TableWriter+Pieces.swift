import MarbleReplication
import NIOCore

@testable import MarbleDB

extension TableWriter {
    /// Validates one message, and divides its batch among the shards.
    func pieces(
        dataHeader: ByteBuffer, dataBody: ByteBuffer, appMetadata: ByteBuffer, streamID: UInt64,
        seed: UInt64
    ) throws -> LinkedWriteQueue.Write? {
        try checked(dataHeader: dataHeader, dataBody: dataBody, appMetadata: appMetadata)
            .map { try pieces(of: $0, streamID: streamID, seed: seed) }
    }
}
