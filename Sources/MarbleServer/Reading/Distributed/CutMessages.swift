internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// The actions by which a gateway establishes a cut on the holders of shards (`docs/formats/shard-calls.md`). Their bodies are JSON.
enum CutAction: String {
    /// `CutOpening` → `CutContents`.
    case open = "marble.open_cut"
    /// `CutReference` with an index → `CutContents`. Turns a watch into the state at that index.
    case fix = "marble.fix_cut"
    /// `CutReference` → nothing.
    case renew = "marble.renew_cut"
    /// `CutReference` → nothing.
    case close = "marble.close_cut"

    func request(_ body: some Encodable) throws -> FlightAction {
        FlightAction(type: rawValue, body: try ByteBuffer(cutMessage: body))
    }
}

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
    /// As for `Database.state(of:)`.
    var tables: [String]?
}

struct CutReference: Codable, Sendable {
    var cut: UInt64
    var index: RaftIndex?
}

/// What a node has of a cut.
struct CutContents: Codable, Sendable {
    var index: RaftIndex
    /// The partitioned tables, by their own names.
    var tables: [String: ShardHolding]

    init(_ state: DatabaseState) { (index, tables) = (state.index, state.holdings) }

    /// Throws unless the answer is well-formed.
    init(answer: [FlightResult]) throws(FlightError) {
        self = try (answer.first?.body ?? ByteBuffer()).cutMessage()
        guard tables.values.allSatisfy(\.isWellFormed) else { throw .malformedCutMessage }
    }
}

/// The ticket of a `do_get` by which a gateway reads shards from a holder. It is a list of items, as in `ShardMessages`.
enum PeerTicket {
    /// A client's ticket, which the holder answers from its own shards or refuses.
    case forwarded(ScanRequest)
    /// A client's ticket for a pinned snapshot that the gateway lacks. The node answers it as the gateway would.
    case delegated(ScanRequest)
    case scan(ScanRequest, cut: UInt64)
    /// The rows with the keys in an Arrow record batch.
    case lookUp(table: String, keys: FlightData, cut: UInt64)

    /// Marks a call whose ticket is a peer's.
    static let header = "marble-shard-read"

    private enum Kind: UInt64 { case forwarded, scan, lookUp, delegated }

    var ticket: FlightTicket {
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
                    (Kind.lookUp.rawValue, ByteBuffer(string: table)), (cut, keys.dataHeader),
                    (0, keys.dataBody),
                ]
            }
        return FlightTicket(ShardMessages.encode(items))
    }

    init(_ ticket: FlightTicket) throws {
        let items = try ShardMessages.items(in: ticket.bytes)
        switch (Kind(rawValue: items[0].number), items.count) {
        case (.forwarded, 1): self = .forwarded(try ScanRequest(json: items[0].bytes))
        case (.delegated, 1): self = .delegated(try ScanRequest(json: items[0].bytes))
        case (.scan, 2): self = .scan(try ScanRequest(json: items[0].bytes), cut: items[1].number)
        case (.lookUp, 3):
            self = .lookUp(
                table: String(buffer: items[0].bytes),
                keys: FlightData(dataHeader: items[1].bytes, dataBody: items[2].bytes),
                cut: items[1].number)
        default: throw FlightError.malformedCutMessage
        }
    }
}

extension ByteBuffer {
    init(cutMessage: some Encodable) throws {
        self.init(bytes: try JSONEncoder().encode(cutMessage))
    }

    func cutMessage<Message: Decodable>() throws(FlightError) -> Message {
        guard let message = try? JSONDecoder().decode(Message.self, from: Data(readableBytesView))
        else { throw .malformedCutMessage }
        return message
    }
}

extension FlightData {
    /// The record batch in this message, fully validated against a schema.
    func batch(of schema: ArrowSchema) throws(ArrowError) -> ArrowRecordBatch {
        try ArrowIPC.decodeRecordBatch(
            header: ArrowBuffer(dataHeader), body: ArrowBuffer(dataBody), schema: schema)
    }
}

extension FlightError {
    static let malformedCutMessage = FlightError(
        .invalidArgument, "a message about a read of shards from another node is malformed")
}
