internal import MarbleDB
internal import MarbleReplication
internal import NIOCore

/// The bodies of the actions by which nodes write to shards (`docs/formats/shards.md`).
///
/// Each is a list of items: a number, a length, that many bytes, and padding to a multiple of eight.
enum ShardMessages {
    typealias Item = (number: UInt64, bytes: ByteBuffer)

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
            capacity: items.reduce(0) { $0 + $1.bytes.readableBytes + 24 })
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

    static func encode(_ results: ProposalResults.Results) -> ByteBuffer {
        encode(
            results.map { result -> Item in
                switch result {
                case .success(let result):
                    var bytes = ByteBuffer()
                    bytes.writeMultipleIntegers(result.index, result.term, endianness: .little)
                    bytes.writeImmutableBuffer(result.outcome)
                    return (0, bytes)
                case .failure(let error) where error.isOutdatedDefinition:
                    return (outdatedDefinition, ByteBuffer())
                case .failure(let error):
                    let code = error.isForLackOfSpace ? .noSpace : error.code
                    let position =
                        failureCodes.firstIndex(of: code)
                        ?? failureCodes.firstIndex(of: .outcomeUnknown) ?? 0
                    return (UInt64(position + 1), ByteBuffer(string: error.message))
                }
            })
    }

    /// - Parameter count: how many proposals the request had.
    static func results(in body: ByteBuffer, count: Int) throws(EngineError)
        -> ProposalResults.Results
    {
        let items = try items(in: body)
        guard items.count == count else { throw malformed }
        var results: ProposalResults.Results = []
        for (token, var item) in items.enumerated() {
            if item.number == 0,
                let (index, term) = item.bytes.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt64).self)
            {
                results.append(
                    .success(
                        RaftProposalResult(
                            token: UInt64(token), index: index, term: term, outcome: item.bytes)))
            } else if item.number == outdatedDefinition {
                results.append(.failure(RaftError(refusal: .outdatedDefinition)))
            } else if item.number > 0, item.number <= failureCodes.count {
                results.append(
                    .failure(
                        RaftError(failureCodes[Int(item.number) - 1], String(buffer: item.bytes))))
            } else {
                throw malformed
            }
        }
        return results
    }
}
