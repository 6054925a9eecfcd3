internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// What the node that runs a round asks of one holder (`docs/formats/shard-calls.md`).
struct ShardRefreshRequest: Codable, Sendable {
    struct View: Codable, Sendable {
        var id: String
        /// For each source, the entry after which the view lacks its changes.
        var starts: [RaftIndex]
        /// Whether the placement is `combined`.
        var isCombined: Bool
        /// For a build: the staging table for each of the view's `ownTables`. Nil for an incremental refresh.
        var stagingTables: [String]?
    }

    var views: [View]
    var shards: [Int]
    var shardCount: Int
    /// See `ParkedWrite.rootTerm`.
    var rootTerm: RaftTerm
    /// Another version may compute other keys or values.
    var evaluatorVersion: String
}

/// One message of a holder's response. Views are identified by their positions in the request.
enum ShardRefreshEvent: Sendable {
    /// Where the holder has left the rows of a view.
    struct Delivery: Sendable {
        var parked: [ParkedWrite] = []
        /// For a build: what it has written to each staging table.
        var staged: [StagedRowsReference.Part] = []
    }

    /// Results of the step `reduce`.
    case rows(view: Int, ArrowRecordBatch)
    case finished(view: Int, Delivery, examinedRowCount: Int)
    /// The view must be refreshed on one node, which also reports any error.
    case declined(view: Int, reason: String)

    private struct Heading: Codable {
        var view: Int
        var parked: [[UInt64]]?
        var staged: [[UInt64]]?
        var examinedRowCount: UInt32?
        var declined: String?
    }

    func message() throws -> StreamMessage {
        var message = StreamMessage()
        let heading: Heading
        switch self {

        case .rows(let view, let rows):
            (heading, message.body) = (Heading(view: view), try rows.stream())
        case .finished(let view, let delivery, let count):
            heading = Heading(
                view: view, parked: delivery.parked.map(\.numbers),
                staged: delivery.staged.map { [UInt64($0.rowCount), UInt64($0.byteCount)] },
                examinedRowCount: UInt32(clamping: count)
            )
        case .declined(let view, let reason): heading = Heading(view: view, declined: reason)
        }
        message.appMetadata = try ByteBuffer(cutMessage: heading)
        return message
    }

    init(_ message: StreamMessage) throws {

        let heading: Heading = try message.appMetadata.cutMessage()
        if let reason = heading.declined {
            self = .declined(view: heading.view, reason: reason)
        } else if let numbers = heading.parked {
            var delivery = Delivery(parked: numbers.compactMap(ParkedWrite.init(numbers:)))
            guard delivery.parked.count == numbers.count else {
                throw EngineError.malformedCutMessage
            }
            for sizes in heading.staged ?? [] {
                guard sizes.count == 2, sizes.allSatisfy({ $0 < 1 << 44 }) else {
                    throw EngineError.malformedCutMessage
                }
                var part = StagedRowsReference.Part()
                (part.rowCount, part.byteCount) = (Int(sizes[0]), Int(sizes[1]))
                delivery.staged.append(part)
            }
            self = .finished(
                view: heading.view, delivery, examinedRowCount: Int(heading.examinedRowCount ?? 0))
        } else {
            self = .rows(view: heading.view, try ArrowRecordBatch(stream: message.body))
        }
    }
}
