package import MarbleDB
package import NIOCore

/// Runs jobs one at a time, in order. The state of a write stream is confined to one queue.
package protocol SerialQueue: Sendable {
    /// True only if the caller runs on this queue.
    var isCurrent: Bool { get }

    /// The job never runs within this call.
    func execute(_ job: @escaping @Sendable () -> Void)
}

/// What precedes the batches of a write stream (`docs/formats/forwarding.md`).
package struct StreamRequest: Sendable {
    package var table: String
    /// The Arrow schema message.
    package var schema: ByteBuffer
    /// Of the SQL session that writes, for the table's defaults and checks.
    package var timeZone: String?
    /// Whether another node has passed the stream on to this one as the leader.
    package var isForwarded: Bool = false
    /// Selects the shard of a table without a key; nil until a node has chosen it.
    package var seed: UInt64?
    /// The client's number of the first batch.
    package var firstBatch: UInt64 = 0
    /// The write ID that the table had when the stream began, or followed a rewrite or copy; nil until a node has accepted the stream.
    package var tableID: UInt64?

    package init(table: String, schema: ByteBuffer, timeZone: String? = nil) {
        (self.table, self.schema, self.timeZone) = (table, schema, timeZone)
    }
}

/// The client's side of a `WriteStream`. The methods are called on `queue`.
package protocol StreamClient: AnyObject, Sendable {
    var queue: any SerialQueue { get }
    /// The size of the receipts that the client hasn't read.
    var unreadByteCount: Int { get }
    /// Nil if the stream's memory isn't charged to a caller.
    var reservation: (any WriteReservation)? { get }

    /// Answers the next batch.
    func send(_ receipt: WriteReceipt)

    /// Backpressure. Messages that arrive while reading is paused are still accepted.
    func setReading(_ isReading: Bool)

    /// If the error is `declined`, the node that has forwarded the stream can resume it with `tableID`.
    func finish(_ error: EngineError?, tableID: UInt64?)
}

/// A `WriteStream` on another node. It is used on the queue of the client for which it was opened.
package protocol PeerStream {
    /// The size of the messages that haven't left this node.
    var pendingByteCount: Int { get }
    var isWritable: Bool { get }

    func send(_ messages: [StreamMessage])
    func endInput()
    func cancel()
}

/// Receives the events of a `PeerStream`, on the same queue.
package protocol PeerStreamDelegate: AnyObject, Sendable {
    func received(_ receipts: [WriteReceipt])
    func writabilityChanged()

    /// The other node's `StreamClient.finish`, or the failure of the call. The error's `delivery` is `declined` or `answered` in the
    /// first case, and `unprocessed` or `unknown` in the second.
    func closed(_ error: EngineError?, tableID: UInt64?)
}
