internal import MarbleDB
internal import MarbleJSON
internal import MarbleRaft
internal import NIOCore

/// Sends the messages of one change stream.
protocol Delivery {
    /// Whether the last message had the current position.
    var isIndexReported: Bool { get }

    /// Sends the table's current rows. Their messages have no `index`, because a subscriber can't resume among them.
    mutating func sendSnapshot(_ request: ScanRequest) async throws
    /// Sends the changes that this node has applied, and returns whether there were any.
    mutating func sendChanges() async throws -> Bool
    /// Sends a message without rows.
    mutating func sendProgress(columnsChanged: RaftIndex?) async throws
}

extension Delivery {
    /// The metadata of a message after which nothing is missing up to an entry.
    static func summary(_ index: RaftIndex, columnsChanged: RaftIndex? = nil) -> ByteBuffer {
        JSONWriter.object { writer in
            writer.member("index", index)
            if let columnsChanged { writer.member("columns_changed", columnsChanged) }
        }
    }

    /// Starts a read, and waits until this node has applied its index.
    static func start(_ request: ScanRequest, on node: NodeContext) async throws -> ScanRouter.Scan
    {
        var route = ScanRouter(request, ReadView(node))
        let scan = try await route.start()
        try await node.barrier.waitUntilApplied(scan.head.index)
        return scan
    }
}
