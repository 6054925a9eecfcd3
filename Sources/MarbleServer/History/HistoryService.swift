internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// The tickets by which change feeds, backups and the log flight obtain the shards that their node lacks: a name, a slash, and
/// the request.
enum HistoryTicket: String, CaseIterable {
    case changes = "marble.changes"
    case journal = "marble.journal"
    case sections = "marble.backup_sections"
    case pieces = "marble.pieces"

    static let malformed = FlightError(
        .invalidArgument, "a message about the history of shards is malformed")

    /// The kind of a ticket and its request; nil for any other ticket.
    static func parse(_ ticket: FlightTicket) -> (kind: HistoryTicket, request: ByteBuffer)? {
        for kind in allCases where ticket.bytes.readableBytesView.starts(with: kind.rawValue.utf8) {
            var request = ticket.bytes
            request.moveReaderIndex(forwardBy: kind.rawValue.utf8.count)
            if request.readInteger() == UInt8(ascii: "/") { return (kind, request) }
        }
        return nil
    }

    /// Sends a request to another node.
    func read(_ request: ByteBuffer, at client: FlightClient) async throws(FlightError)
        -> FlightReader<FlightData>
    {
        var ticket = ByteBuffer(string: rawValue + "/")
        ticket.writeImmutableBuffer(request)
        return try await client.doGet(FlightTicket(ticket), options: Self.options)
    }

    /// `max_message_bytes` limits what clients write, and may be less than a part of a snapshot or a file.
    static let options = FlightCallOptions(messageByteCountMax: Int(Int32.max))
}

/// Answers the history tickets, and has other nodes retain what this node will request with them.
struct HistoryService: Sendable {
    private let database: Database
    private let router: LeaderRouter
    private let barrier: ReadBarrier
    let holds: ChangeHolds
    let leases: LeaseForwarder

    init(database: Database, router: LeaderRouter, barrier: ReadBarrier) {
        self.database = database
        self.router = router
        self.barrier = barrier
        holds = ChangeHolds(database: database, router: router, barrier: barrier)
        leases = LeaseForwarder(router: router)
    }

    /// Returns false for any other ticket.
    func answer(
        _ ticket: FlightTicket, to writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws -> Bool {
        guard let (kind, request) = HistoryTicket.parse(ticket) else { return false }
        try context.require(.peer, for: "the ticket \(kind.rawValue)")
        switch kind {
        case .changes: try await RemoteChanges.answer(request, database, barrier, to: writer)
        case .journal: try await JournalReader.answer(request, database, barrier, to: writer)
        case .sections:
            try await BackupStream(database: database, router: router, barrier: barrier)
                .write(RemoteSections.Request(request), to: writer)
        case .pieces: try await InlinedLog.answer(request, router.raft(), to: writer)
        }
        return true
    }
}

extension ShardDirectory {
    /// Sends an action to all other data nodes, waits up to a second for them, and ignores their results.
    func broadcast(_ action: FlightAction) async {
        await withDiscardingTaskGroup { tasks in
            for node in candidates(for: 0) {
                tasks.addTask {
                    var options = FlightCallOptions(timeout: .seconds(1))
                    options.metadata.add(Forwarding.header, String(router.nodeID))
                    _ = try? await client(of: node).doAction(action, options: options)
                }
            }
        }
    }
}
