internal import Foundation
internal import MarbleDB
internal import MarbleRaft
internal import NIOCore

/// The JSON body of `openCut`, which is answered with `CutContents` (`docs/formats/shard-calls.md`).
struct CutOpening: Codable, Sendable {
    enum Kind: String, Codable {
        /// A watch that begins at `index` or later.
        case watch
        /// The node's own state, at `index` or later.
        case stale
        /// The snapshot that is pinned at `index`.
        case pin
    }

    /// Chosen by the gateway.
    var cut: UInt64
    var kind: Kind
    var index: RaftIndex
    /// As for `TableReader.state(of:)`.
    var tables: [String]?
    /// Whether a watch also captures the ordinary tables, which a holder needs in order to refresh views.
    var includesOrdinaryTables: Bool?
    /// The tables whose sizes are needed; nil for all. Nodes up to 0.3 ignore it, and describe all.
    var described: [String]?
}

/// The body of `renewCut` and `closeCut`, and with an index that of `fixCut`, which turns a watch into the state at that index.
struct CutReference: Codable, Sendable {
    var cut: UInt64
    var index: RaftIndex?
    /// As in `CutOpening`. A node that has omitted sizes returns them for a further `fixCut` with the same index.
    var described: [String]?
    /// True if a description of all tables should include the sizes of their files. Nodes up to 0.5 ignore it.
    var includesStoredSizes: Bool?
}

/// The ticket of a `do_get` by which a gateway reads shards from a holder. It is a list of items, as in `ShardMessages`.
enum PeerTicket {
    /// A client's ticket, which the holder answers from its own shards or refuses.
    case forwarded(ScanRequest)
    /// A client's ticket for a pinned snapshot that the gateway lacks. The node answers it as the gateway would.
    case delegated(ScanRequest)
    case scan(ScanRequest, cut: UInt64)
    /// The rows with the keys in an Arrow record batch.
    case lookUp(table: String, keys: StreamMessage, cut: UInt64)
    /// The result of a statement for the `ShardQueryPort`, on the rows of a request.
    case query(ScanRequest, statement: ByteBuffer, cut: UInt64)
    /// A `ShardRefreshRequest`.
    case refresh(ByteBuffer, cut: UInt64)

    private enum Kind: UInt64 { case forwarded, scan, lookUp, delegated, query, refresh }

    var bytes: ByteBuffer {
        let items: [ShardMessages.Item] =
            switch self {
            case .forwarded(let request):
                [(Kind.forwarded.rawValue, ByteBuffer(string: request.json))]
            case .delegated(let request):
                [(Kind.delegated.rawValue, ByteBuffer(string: request.json))]
            case .scan(let request, let cut):
                [(Kind.scan.rawValue, ByteBuffer(string: request.json)), (cut, ByteBuffer())]
            case .lookUp(let table, let keys, let cut):
                [
                    (Kind.lookUp.rawValue, ByteBuffer(string: table)), (cut, keys.header),
                    (0, keys.body),
                ]
            case .query(let request, let statement, let cut):
                [(Kind.query.rawValue, ByteBuffer(string: request.json)), (cut, statement)]
            case .refresh(let request, let cut):
                [(Kind.refresh.rawValue, request), (cut, ByteBuffer())]
            }
        return ShardMessages.encode(items)
    }

    init(_ bytes: ByteBuffer) throws {
        let items = try ShardMessages.items(in: bytes)
        switch (Kind(rawValue: items[0].number), items.count) {
        case (.forwarded, 1): self = .forwarded(try ScanRequest(json: items[0].bytes))
        case (.delegated, 1): self = .delegated(try ScanRequest(json: items[0].bytes))
        case (.scan, 2): self = .scan(try ScanRequest(json: items[0].bytes), cut: items[1].number)
        case (.lookUp, 3):
            self = .lookUp(
                table: String(buffer: items[0].bytes),
                keys: StreamMessage(header: items[1].bytes, body: items[2].bytes),
                cut: items[1].number)
        case (.query, 2):
            self = .query(
                try ScanRequest(json: items[0].bytes), statement: items[1].bytes,
                cut: items[1].number)
        case (.refresh, 2): self = .refresh(items[0].bytes, cut: items[1].number)
        default: throw EngineError.malformedCutMessage
        }
    }
}

extension ByteBuffer {
    init(cutMessage: some Encodable) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        self.init(bytes: try encoder.encode(cutMessage))
    }

    func cutMessage<Message: Decodable>() throws(EngineError) -> Message {
        guard let message = try? JSONDecoder().decode(Message.self, from: Data(readableBytesView))
        else { throw .malformedCutMessage }
        return message
    }
}

extension EngineError {
    static let malformedCutMessage = EngineError(
        .invalidArgument, "a message about a read of shards from another node is malformed")
}
