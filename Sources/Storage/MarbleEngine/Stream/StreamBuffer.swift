internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import NIOCore

/// What is needed to continue a write stream after its last answered batch: the dictionaries at that point, and all later messages.
/// A sink has *taken* the first of those messages, and the others are *waiting*.
final class StreamBuffer {
    /// The limit for the messages, and that for the dictionaries.
    static let byteCountMax: Int = 64 << 20

    /// The client's number of the first unanswered batch.
    private(set) var nextBatch: UInt64
    private(set) var byteCount: Int = 0
    private(set) var waitingByteCount: Int = 0

    /// Whether messages must be decoded to distinguish batches from dictionaries.
    private let hasDictionaries: Bool
    /// In order; nil once they have exceeded the limit.
    private var dictionaries: [(id: Int64, message: StreamMessage)]? = []
    private(set) var dictionaryByteCount: Int = 0
    private var messages = CircularBuffer<StreamMessage>()
    private var takenCount: Int = 0
    /// The number of the first batch in `messages`.
    private var firstBatch: UInt64

    init(schema: ByteBuffer, firstBatch: UInt64) {
        (self.firstBatch, nextBatch) = (firstBatch, firstBatch)
        switch Self.decode(schema) {
        case .schema(let schema)?: hasDictionaries = schema.hasDictionaries
        // The schema may be encapsulated.
        default: hasDictionaries = true
        }
    }

    var isFull: Bool { byteCount > Self.byteCountMax }
    var isAnswered: Bool { messages.isEmpty && firstBatch == nextBatch }
    var waitingCount: Int { messages.count - takenCount }

    subscript(waiting offset: Int) -> StreamMessage { messages[offset: takenCount + offset] }

    func append(_ message: StreamMessage) {
        guard message.byteCount > 0 else { return }
        byteCount += message.memoryByteCount
        waitingByteCount += message.memoryByteCount
        messages.append(message)
    }

    /// Marks the first waiting message as taken.
    func take(_ message: StreamMessage) {
        precondition(waitingCount > 0, "a message is taken once")
        waitingByteCount -= message.memoryByteCount
        takenCount += 1
    }

    /// Releases the next batch.
    func answered() {
        nextBatch += 1
        while firstBatch < nextBatch, takenCount > 0 { releaseFirst() }
    }

    /// Releases the oldest taken messages. If a batch is among them, the buffer can't rewind until that batch is answered.
    func release(keeping byteCountMax: Int) {
        while byteCount - waitingByteCount > byteCountMax { releaseFirst() }
    }

    var canRewind: Bool { firstBatch == nextBatch && dictionaries != nil }

    /// Makes the dictionaries and all messages wait for another sink.
    func rewind() {
        for (_, message) in (dictionaries ?? []).reversed() { messages.prepend(message) }
        byteCount += dictionaryByteCount
        (dictionaries, dictionaryByteCount, takenCount, waitingByteCount) = ([], 0, 0, byteCount)
    }

    private func releaseFirst() {
        precondition(takenCount > 0, "a waiting message is never released")
        let message: StreamMessage = messages.removeFirst()
        takenCount -= 1
        byteCount -= message.memoryByteCount
        guard hasDictionaries, case .dictionaryBatch(let header)? = Self.decode(message.header)
        else {
            return firstBatch += 1
        }
        if !header.isDelta {
            dictionaries?.removeAll { $0.id == header.id }
            dictionaryByteCount = dictionaries?.reduce(0) { $0 + $1.message.memoryByteCount } ?? 0
        }
        // A copy, because a slice would keep all that was read from the socket with it.
        let copy = StreamMessage(
            header: ByteBuffer(bytes: message.header.readableBytesView),
            body: ByteBuffer(bytes: message.body.readableBytesView))
        dictionaries?.append((header.id, copy))
        dictionaryByteCount += copy.memoryByteCount
        if dictionaryByteCount > Self.byteCountMax { dictionaries = nil }
    }

    private static func decode(_ header: ByteBuffer) -> ArrowMessage? {
        try? ArrowIPC.decodeMessage(header: ArrowBuffer(header))
    }
}

extension StreamMessage {
    fileprivate var memoryByteCount: Int { byteCount + MemoryLayout<StreamMessage>.size }
}
