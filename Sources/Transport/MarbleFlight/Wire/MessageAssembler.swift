import MarbleProtobuf
import NIOCore

/// Cuts what arrives on a stream into gRPC messages.
///
/// Messages that lie whole in a received chunk are slices of it, or of one copy of it if it is small. One
/// that spans chunks is gathered in a buffer that grows with what has arrived: the length that the prefix
/// claims is only reserved at once up to about a megabyte.
///
/// Compressed messages are decompressed a few at a time: a kilobyte of them may stand for a megabyte.
/// What waits goes on with ``resume(kind:messages:)`` when those before were taken, and what was taken out
/// counts against the budget until ``decompressedTaken()``.
///
/// A stream can also limit its undelivered messages to a *credit*. A message that exceeds it waits in the same way, before any
/// memory is allocated for it.
struct MessageAssembler {
    private static let prefixByteCount = 5
    /// What may be reserved for a claimed length before a fraction of it has arrived: a megabyte of data, and
    /// what describes it.
    private static let reservedAtOnce = (1 << 20) + (64 << 10)
    /// Chunks up to this size are copied; the messages in larger ones are slices of them.
    ///
    /// A chunk is a part of the buffer that was read. As long as a slice of that is held, the next read of
    /// the socket must allocate another one, most of which isn't used. This costs more than copying a small
    /// chunk.
    private static let copiedByteCountMax = 64 << 10
    /// Compressed messages wait while the decompressed ones before them that haven't been taken have this
    /// many bytes.
    private static let decompressedAtOnce = 1 << 20

    var messageByteCountMax: Int
    private var budget: BufferBudget?
    private var partial: ByteBuffer?
    /// Prefix and message together, once the prefix is whole.
    private var partialTotal: Int?
    private var reserved = 0
    /// How the peer compresses.
    var compression = FlightCompression.identity
    private var decompressor: MessageDecompressor?
    private var decompressedByteCount = 0
    private var waiting: ByteBuffer?
    /// A message that precedes `waiting`, and lacks the credit for its decompression.
    private var compressed: ByteBuffer?
    private var credit: Int = .max
    /// The size of the undelivered messages, including all of a partial one.
    private(set) var usedCredit: Int = 0
    private var lackedCredit: Int?

    init(messageByteCountMax: Int, budget: BufferBudget) {
        self.messageByteCountMax = messageByteCountMax
        self.budget = budget
    }

    var hasPartialMessage: Bool { partial != nil }
    /// How much of a message that isn't whole has arrived.
    var partialByteCount: Int { partial?.readableBytes ?? 0 }
    /// Whether ``resume(kind:messages:)`` has something to do.
    var hasWaitingMessages: Bool { waiting != nil }

    /// The credit with which the waiting messages can go on; nil unless they lack it.
    var wantedCredit: Int? { lackedCredit.map { usedCredit + $0 } }

    /// Sets the credit; `Int.max` removes the limit for good.
    mutating func grant(_ byteCount: Int) { (credit, lackedCredit) = (byteCount, nil) }

    /// The complete messages have been delivered.
    mutating func renewCredit(_ byteCount: Int) {
        usedCredit = partialTotal ?? compressed?.readableBytes ?? 0
        if credit != .max { credit = max(byteCount, usedCredit) }
    }

    /// Stops charging the budget, because an account pays for the messages.
    mutating func leaveBudget() { budget.take()?.release(reserved + decompressedByteCount) }

    /// Uses credit for a message, or notes its lack.
    ///
    /// - Parameter available: how much has arrived from the message's start on, so that one payment covers all of it.
    private mutating func admit(_ byteCount: Int, available: Int) -> Bool {
        guard byteCount <= credit - usedCredit else {
            lackedCredit = max(byteCount, available)
            return false
        }
        usedCredit += byteCount
        return true
    }

    /// Gives back what is held for a message that won't be completed.
    mutating func reset() {
        partialDone()
        (waiting, compressed, lackedCredit) = (nil, nil, nil)
        decompressor = nil
        decompressedTaken()
    }

    /// Takes in a chunk and appends the messages that are complete with it.
    /// - Returns: An error, after which the stream can't go on.
    mutating func append(
        _ chunk: ByteBuffer, kind: FlightMessageKind, messages: inout [FlightData]
    ) -> FlightError? {
        guard waiting == nil else {
            waiting?.writeImmutableBuffer(chunk)
            return nil
        }
        do throws(FlightError) {
            var chunk = chunk
            try cut(&chunk, kind: kind, messages: &messages)
            return nil
        } catch {
            reset()
            return error
        }
    }

    /// Has a part of a large message read directly into the message's buffer. ``append(_:kind:messages:)``
    /// goes on from there.
    ///
    /// - Parameter byteCounts: What the message must lack at least, and what may be read at most.
    /// - Returns: how many bytes were read.
    mutating func fill(
        _ byteCounts: ClosedRange<Int>, by read: (UnsafeMutableRawBufferPointer) -> Int
    ) -> Int {
        guard waiting == nil, let total = partialTotal, var buffer = partial else { return 0 }
        let wanted = min(total - buffer.readableBytes, byteCounts.upperBound)
        guard wanted >= byteCounts.lowerBound else { return 0 }
        partial = nil
        defer { partial = buffer }
        let arrived = buffer.readableBytes + byteCounts.lowerBound
        guard (try? makeRoom(in: &buffer, for: arrived)) != nil else { return 0 }
        let byteCount = min(wanted, buffer.writableBytes)
        return buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { bytes in
            read(UnsafeMutableRawBufferPointer(rebasing: bytes.prefix(byteCount)))
        }
    }

    /// Goes on with the compressed messages that wait.
    /// - Returns: An error, after which the stream can't go on.
    mutating func resume(kind: FlightMessageKind, messages: inout [FlightData]) -> FlightError? {
        guard let chunk = waiting.take() else { return nil }
        return append(chunk, kind: kind, messages: &messages)
    }

    /// The messages that were decompressed are no longer held here.
    mutating func decompressedTaken() {
        guard decompressedByteCount > 0 else { return }
        budget?.release(decompressedByteCount)
        decompressedByteCount = 0
    }

    private mutating func cut(
        _ chunk: inout ByteBuffer, kind: FlightMessageKind, messages: inout [FlightData]
    ) throws(FlightError) {
        if partial != nil {
            guard decompressedByteCount < Self.decompressedAtOnce else {
                waiting = chunk
                return
            }
            guard let (message, isCompressed) = try complete(from: &chunk) else { return }
            if isCompressed {
                compressed = message
            } else {
                messages.append(try FlightData(decoding: message, as: kind))
            }
        }
        if let message = compressed.take() {
            guard let content = try decompress(message) else { return waiting = chunk }
            messages.append(try FlightData(decoding: content, as: kind))
        }
        if chunk.readableBytes >= Self.prefixByteCount,
            chunk.readableBytes >= (try totalByteCount(chunk).byteCount)
        {
            if chunk.readableBytes <= Self.copiedByteCountMax { chunk = chunk.exactCopy }
            let taken = try cutWhole(chunk, kind: kind, messages: &messages)
            chunk.moveReaderIndex(forwardBy: taken)
        }
        guard waiting == nil, chunk.readableBytes > 0 else { return }
        try begin(with: chunk)
    }

    /// Cuts out the messages that lie whole in the chunk.
    ///
    /// - Returns: how many bytes they take, from the chunk's start.
    private mutating func cutWhole(
        _ chunk: ByteBuffer, kind: FlightMessageKind, messages: inout [FlightData]
    ) throws(FlightError) -> Int {
        try chunk.withUnsafeReadableBytes { (bytes) throws(FlightError) -> Int in
            var start = 0
            while bytes.count - start >= Self.prefixByteCount {
                let (total, isCompressed) = try totalByteCount(bytes, at: start)
                guard bytes.count - start >= total else { break }
                let message = (start + Self.prefixByteCount)..<(start + total)
                guard !isCompressed || decompressedByteCount < Self.decompressedAtOnce,
                    admit(total, available: bytes.count - start)
                else {
                    waiting = chunk.slice(start..<bytes.count)
                    break
                }
                if isCompressed {
                    guard let content = try decompress(chunk.slice(message)) else {
                        waiting = chunk.slice(message.upperBound..<bytes.count)
                        break
                    }
                    messages.append(try FlightData(decoding: content, as: kind))
                } else {
                    messages.append(try FlightData(decoding: chunk, bytes, message, as: kind))
                }
                start += total
            }
            return start
        }
    }

    /// Returns nil, and keeps the message, if its content exceeds the credit.
    private mutating func decompress(_ message: ByteBuffer) throws(FlightError) -> ByteBuffer? {
        if decompressor == nil { decompressor = try MessageDecompressor(compression) }
        let room = min(credit - usedCredit, messageByteCountMax)
        let content: ByteBuffer
        do throws(FlightError) {
            content = try decompressor?.decompress(message, byteCountMax: room) ?? message
        } catch {
            guard error.code == .resourceExhausted, room < messageByteCountMax else { throw error }
            compressed = message
            lackedCredit = min(
                2 * max(room, message.readableBytes, Self.copiedByteCountMax), messageByteCountMax)
            return nil
        }
        try charge(content.readableBytes)
        usedCredit += content.readableBytes
        decompressedByteCount += content.readableBytes
        return content
    }

    private func charge(_ byteCount: Int) throws(FlightError) {
        guard let budget, !budget.reserve(byteCount) else { return }
        throw FlightError(
            .resourceExhausted,
            "the messages in transit would take more than \(budget.byteCountMax) bytes of memory; "
                + "send fewer big messages at once")
    }

    /// The byte count of prefix and message, of a buffer that starts with a whole prefix, and whether the
    /// message is compressed.
    private func totalByteCount(
        _ buffer: ByteBuffer
    ) throws(FlightError) -> (byteCount: Int, isCompressed: Bool) {
        try buffer.withUnsafeReadableBytes { (bytes) throws(FlightError) in
            try totalByteCount(bytes, at: 0)
        }
    }

    private func totalByteCount(
        _ bytes: UnsafeRawBufferPointer, at start: Int
    ) throws(FlightError) -> (byteCount: Int, isCompressed: Bool) {
        guard bytes.count - start >= Self.prefixByteCount else {
            throw FlightError(.internal, "a message's prefix is incomplete")
        }
        let flag = bytes[start]
        let length = UInt32(
            bigEndian: bytes.loadUnaligned(fromByteOffset: start + 1, as: UInt32.self))
        guard flag <= 1 else {
            throw FlightError(.internal, "a message's compression flag is \(flag), not 0 or 1")
        }
        guard flag == 0 || compression != .identity else {
            throw FlightError(
                .internal,
                "a message has the compression flag on a call without grpc-encoding; name the "
                    + "encoding in the headers")
        }
        guard length <= messageByteCountMax else {
            throw FlightError(
                .resourceExhausted,
                "a message of \(length) bytes is over the limit of \(messageByteCountMax) bytes; "
                    + "send smaller record batches, with pyarrow write_table(table, "
                    + "max_chunksize=100000), or raise the limit on the receiving side")
        }
        return (Self.prefixByteCount + Int(length), flag == 1)
    }

    private mutating func partialDone() {
        partial = nil
        partialTotal = nil
        if reserved > 0 { budget?.release(reserved) }
        reserved = 0
    }

    private mutating func begin(with rest: ByteBuffer) throws(FlightError) {
        if rest.readableBytes >= Self.prefixByteCount {
            let total = try totalByteCount(rest).byteCount
            // A copy, because a slice would keep the socket's buffer during the wait.
            guard admit(total, available: total) else { return waiting = rest.exactCopy }
            partialTotal = total
        }
        partial = ByteBuffer()
        try add(rest)
    }

    private mutating func add(_ bytes: ByteBuffer) throws(FlightError) {
        guard var buffer = partial else { return }
        partial = nil
        try makeRoom(in: &buffer, for: buffer.readableBytes + bytes.readableBytes)
        buffer.writeImmutableBuffer(bytes)
        partial = buffer
    }

    private mutating func makeRoom(
        in buffer: inout ByteBuffer, for arrived: Int
    ) throws(FlightError) {
        let total = partialTotal ?? Self.prefixByteCount
        let capacity = max(arrived, min(total, max(Self.reservedAtOnce, 4 * arrived)))
        // The whole message is reserved as soon as that is allowed: the sooner, the less is copied to a
        // larger buffer.
        guard buffer.capacity < arrived || (reserved < total && capacity >= total) else { return }
        try charge(capacity - reserved)
        reserved = capacity
        guard buffer.capacity < capacity else { return }
        var larger = ByteBufferAllocator().buffer(capacity: capacity)
        larger.writeImmutableBuffer(buffer)
        buffer = larger
    }

    /// Takes from the chunk what the partial message lacks.
    /// - Returns: The message without its prefix, if it is complete now.
    private mutating func complete(
        from chunk: inout ByteBuffer
    ) throws(FlightError) -> (message: ByteBuffer, isCompressed: Bool)? {
        if partialTotal == nil {
            try take(from: &chunk, upTo: Self.prefixByteCount)
            guard let partial, partial.readableBytes == Self.prefixByteCount else { return nil }
            let total = try totalByteCount(partial).byteCount
            guard admit(total, available: total) else {
                waiting = chunk
                return nil
            }
            partialTotal = total
        }
        guard let total = partialTotal else { return nil }
        try take(from: &chunk, upTo: total)
        guard var message = partial, message.readableBytes == total else { return nil }
        let isCompressed = message.readInteger(as: UInt8.self) == 1
        message.moveReaderIndex(forwardBy: Self.prefixByteCount - 1)
        partialDone()
        return (message, isCompressed)
    }

    private mutating func take(from chunk: inout ByteBuffer, upTo total: Int) throws(FlightError) {
        let lacking = total - (partial?.readableBytes ?? 0)
        guard let bytes = chunk.readSlice(length: min(lacking, chunk.readableBytes)) else { return }
        try add(bytes)
    }
}

extension ByteBuffer {
    /// The readable bytes in memory of their own.
    var exactCopy: ByteBuffer {
        var copy = ByteBufferAllocator().buffer(capacity: readableBytes)
        copy.writeImmutableBuffer(self)
        return copy
    }
}
