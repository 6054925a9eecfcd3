internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Consecutive records of one stream, with their trailers.
struct StreamRecords: Sendable, Equatable {
    var payloads: [ByteBuffer]
    var preparedAt: RaftIndex
    /// Of all their rows; nil if they are unknown.
    var keyHashes: [UInt64]?

    /// In a request.
    var byteCount: Int {
        payloads.reduce(keyHashes.map { 8 * $0.count + ShardMessages.itemOverhead } ?? 0) {
            $0 + $1.readableBytes + ShardMessages.itemOverhead
        }
    }
}

/// The bodies of the actions by which nodes write to shards (`docs/formats/shards.md`).
///
/// Each is a list of items: a number, a length, that many bytes, and padding to a multiple of eight.
enum ShardMessages {
    typealias Item = (number: UInt64, bytes: ByteBuffer)

    /// At most so many bytes surround those of an item.
    static let itemOverhead: Int = 24

    /// The number of the item with the key hashes of a stream's records, which it follows.
    static let keyHashesNumber: UInt64 = .max

    static let malformed = EngineError(
        .invalidArgument, "a message about shards from another node is malformed")

    /// The numbers of results. A failure's bytes are its message.
    private static let failureCodes: [RaftError.Code] = [
        .notLeader, .superseded, .unavailable, .outcomeUnknown, .overloaded, .noSpace, .tooLarge,
        .stopped, .malformed,
    ]
    /// Only a gateway that sends the index of its preparation receives this result.
    private static let outdatedDefinition: UInt64 = 10

    static func encode(_ items: [Item]) -> ByteBuffer {
        var body = ByteBufferAllocator().buffer(
            capacity: items.reduce(0) { $0 + $1.bytes.readableBytes + itemOverhead })
        for (number, bytes) in items {
            body.writeMultipleIntegers(number, UInt64(bytes.readableBytes), endianness: .little)
            body.writeImmutableBuffer(bytes)
            body.writeRepeatingByte(0, count: -bytes.readableBytes & 7)
        }
        return body
    }

    /// Throws unless the body has at least one item, and nothing else.
    static func items(in body: ByteBuffer) throws(EngineError) -> [Item] {
        var body = body
        var items: [Item] = []
        repeat {
            guard
                let (number, count) = body.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt64).self),
                let length = Int(exactly: count), let bytes = body.readSlice(length: length),
                body.readSlice(length: -length & 7) != nil
            else { throw malformed }
            items.append((number, bytes))
        } while body.readableBytes > 0
        return items
    }

    /// An empty item separates the streams of a commit request.
    static func items(of streams: [StreamRecords]) -> [Item] {
        var items: [Item] = []
        for stream in streams {
            if !items.isEmpty { items.append((0, ByteBuffer())) }
            for payload in stream.payloads { items.append((stream.preparedAt, payload)) }
            if let hashes = stream.keyHashes {
                items.append((keyHashesNumber, hashes.withUnsafeBytes { ByteBuffer(bytes: $0) }))
            }
        }
        return items
    }

    static func streams(in items: [Item]) throws(EngineError) -> [StreamRecords] {
        try items.split(omittingEmptySubsequences: false) {
            $0.number == 0 && $0.bytes.readableBytes == 0
        }.map { (records) throws(EngineError) in
            var (records, hashes): (ArraySlice<Item>, [UInt64]?) = (records, nil)
            if records.last?.number == keyHashesNumber {
                let bytes: ByteBuffer = records.removeLast().bytes
                guard bytes.readableBytes.isMultiple(of: 8) else { throw malformed }
                hashes = bytes.withUnsafeReadableBytes { bytes in
                    [UInt64](unsafeUninitializedCapacity: bytes.count / 8) { words, count in
                        UnsafeMutableRawBufferPointer(words).copyMemory(from: bytes)
                        count = bytes.count / 8
                    }
                }
            }
            guard let index = records.first?.number, records.allSatisfy({ $0.number == index })
            else { throw malformed }
            return StreamRecords(
                payloads: records.map(\.bytes), preparedAt: index, keyHashes: hashes)
        }
    }

    static func encode(_ results: ProposalResults.Results) -> ByteBuffer {
        var body = ByteBufferAllocator().buffer(capacity: 56 * results.count)
        for result in results {
            switch result {
            case .success(let result):
                // An item would cost an allocation.
                let length = UInt64(16 + result.outcome.readableBytes)
                body.writeMultipleIntegers(
                    UInt64(0), length, result.index, result.term, endianness: .little)
                body.writeImmutableBuffer(result.outcome)
                body.writeRepeatingByte(0, count: -body.readableBytes & 7)
            case .failure(let error): body.writeImmutableBuffer(encode([item(for: error)]))
            }
        }
        return body
    }

    private static func item(for error: RaftError) -> Item {
        if error.isOutdatedDefinition { return (outdatedDefinition, ByteBuffer()) }
        let code: RaftError.Code =
            error.isForLackOfSpace ? .noSpace : error.isTemporaryRefusal ? .unavailable : error.code
        let position: Int =
            failureCodes.firstIndex(of: code) ?? failureCodes.firstIndex(of: .outcomeUnknown) ?? 0
        return (UInt64(position + 1), ByteBuffer(string: error.message))
    }

    /// - Parameter count: how many proposals the request had.
    static func results(in body: ByteBuffer, count: Int) throws(EngineError)
        -> ProposalResults.Results
    {
        let items = try items(in: body)
        guard items.count == count else { throw malformed }
        return try items.indices.map { (token) throws(EngineError) in
            var (number, bytes): Item = items[token]
            if number == outdatedDefinition { return .failure(.init(refusal: .outdatedDefinition)) }
            if number > 0, number <= failureCodes.count {
                return .failure(RaftError(failureCodes[Int(number) - 1], String(buffer: bytes)))
            }
            guard number == 0,
                let (index, term) = bytes.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt64).self)
            else { throw malformed }
            return .success(.init(token: UInt64(token), index: index, term: term, outcome: bytes))
        }
    }
}
