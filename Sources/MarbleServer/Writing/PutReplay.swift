internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import NIOCore

/// The part of a `do_put` stream that another leader needs in order to continue it: the schema, the current dictionaries, and
/// the batches that haven't been answered.
///
/// Only the node that the client has called keeps one. It is used on the stream's event loop only.
final class PutReplay {
    /// Beyond this size, the oldest messages are released, and the stream can't change its leader until they are answered.
    static let byteCountMax = 64 << 20

    /// How many batches have been answered.
    private(set) var answeredCount: UInt64 = 0

    /// The descriptor and the schema.
    private let preamble: [FlightData]
    private let byteCountMax: Int
    /// Whether messages must be decoded to tell batches from dictionaries.
    private let hasDictionaries: Bool
    /// The dictionaries before the first pending message, in order; nil once they have exceeded the limit.
    private var dictionaries: [(id: Int64, message: FlightData)]? = []
    private var dictionaryByteCount = 0
    private var pending = CircularBuffer<FlightData>()
    private var pendingByteCount = 0
    /// How many batches have left `pending`.
    private var releasedCount: UInt64 = 0

    /// - Parameter preamble: the stream's messages up to and including its schema.
    init(preamble: [FlightData], byteCountMax: Int = PutReplay.byteCountMax) {
        self.preamble = preamble
        self.byteCountMax = byteCountMax
        if case .schema(let schema)? = preamble.last.flatMap(Self.decode) {
            hasDictionaries = schema.hasDictionaries
        } else {
            hasDictionaries = false
        }
    }

    /// Whether every message so far has been answered.
    var isCaughtUp: Bool { pending.isEmpty }

    /// Whether the leader has answered the last message so far.
    var isAnswered: Bool { pending.isEmpty && releasedCount == answeredCount }

    /// A stream that continues after the last answered batch; nil if messages that it needs have been released.
    var messages: [FlightData]? {
        guard releasedCount == answeredCount, let dictionaries else { return nil }
        return preamble + dictionaries.map(\.message) + pending
    }

    /// Keeps the next messages, whatever their size.
    func append(_ messages: some Sequence<FlightData>) {
        while pendingByteCount > byteCountMax { releaseFirst() }
        for message in messages where !message.isBlank {
            pending.append(message)
            pendingByteCount += message.memoryByteCount
        }
    }

    /// Records that the next batches have been answered.
    func answered(_ count: Int) {
        answeredCount += UInt64(count)
        while releasedCount < answeredCount, !pending.isEmpty { releaseFirst() }
    }

    private func releaseFirst() {
        let message = pending.removeFirst()
        pendingByteCount -= message.memoryByteCount
        guard hasDictionaries, case .dictionaryBatch(let header)? = Self.decode(message) else {
            releasedCount += 1
            return
        }
        if !header.isDelta {
            dictionaries?.removeAll { $0.id == header.id }
            dictionaryByteCount = dictionaries?.reduce(0) { $0 + $1.message.memoryByteCount } ?? 0
        }
        // A copy, because a slice would keep all that was read from the socket with it.
        var copy = message
        copy.dataHeader = ByteBuffer(bytes: message.dataHeader.readableBytesView)
        copy.dataBody = ByteBuffer(bytes: message.dataBody.readableBytesView)
        dictionaries?.append((header.id, copy))
        dictionaryByteCount += message.memoryByteCount
        if dictionaryByteCount > byteCountMax { dictionaries = nil }
    }

    private static func decode(_ message: FlightData) -> ArrowMessage? {
        try? ArrowIPC.decodeMessage(header: ArrowBuffer(message.dataHeader))
    }
}

extension FlightData {
    /// Whether the leader skips the message.
    fileprivate var isBlank: Bool {
        dataHeader.readableBytes == 0 && dataBody.readableBytes == 0
            && appMetadata.readableBytes == 0
    }

    fileprivate var memoryByteCount: Int { byteCount + MemoryLayout<FlightData>.size }
}
