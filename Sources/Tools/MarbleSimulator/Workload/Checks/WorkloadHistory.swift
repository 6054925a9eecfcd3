internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// What the clients have asked for and seen, each with the log indexes at which it can have happened.
struct WorkloadHistory {
    /// A request that may have had an effect.
    struct Write {
        var request: any ModelRequest
        var step: Int
        var indexes: ClosedRange<RaftIndex>
        var isAcknowledged: Bool = false
        var rowCount: Int?
        /// Whether it can share the entry of the write before it, by group commit.
        var joinsPrevious: Bool = false
    }

    /// A read or a refusal, which the model must explain at one of the indexes.
    struct Observation {
        var text: String
        var step: Int
        var indexes: ClosedRange<RaftIndex>
        /// Nil if the state explains it.
        var mismatch: (ModelCatalog) -> String?
    }

    /// The time at which a client sent a request.
    struct Start {
        var node: RaftNodeID
        var committedIndex: RaftIndex
        /// The request must see at least this entry.
        var seenIndex: RaftIndex
    }

    var step: Int = 0
    var writes: [Write] = []
    private(set) var observations: [Observation] = []
    private(set) var claims: [(ticket: ClaimTicket, claim: ModelClaim)] = []
    private(set) var lines: [(step: Int, text: String)] = []
    private(set) var counts: [String: Int] = [:]
    /// The highest index that a client has received, or that an acknowledged commit has at least.
    private(set) var seenIndex: RaftIndex = 0

    mutating func note(_ text: String) { lines.append((step, text)) }

    mutating func count(_ name: String) { counts[name, default: 0] += 1 }

    mutating func see(_ index: RaftIndex) { seenIndex = max(seenIndex, index) }

    mutating func claim(_ claim: ModelClaim, on table: String, at index: RaftIndex) -> ClaimTicket {
        let ticket = ClaimTicket(id: claims.count, table: table, index: index)
        claims.append((ticket, claim))
        return ticket
    }

    mutating func observe(
        _ text: String, at indexes: ClosedRange<RaftIndex>,
        mismatch: @escaping (ModelCatalog) -> String?
    ) {
        observations.append(
            Observation(text: text, step: step, indexes: indexes, mismatch: mismatch))
    }

    /// - Parameters:
    ///   - source: the kind of read, by which it is counted.
    ///   - isKeyed: what the client assumed about the table. If that is wrong, its rows aren't compared.
    mutating func observe(
        _ rows: [ModelRow], of table: String, where filter: ModelFilter = ModelFilter(),
        at index: RaftIndex, by source: String, on node: RaftNodeID, ifKeyed isKeyed: Bool? = nil
    ) {
        count("compared \(source)")
        observe("the \(source) of \(table) on node \(node)", at: index...index) { catalog in
            guard let expected = catalog.tables[table]?.rows.filter(filter.matches) else {
                return "the table doesn't exist"
            }
            if let isKeyed, catalog.tables[table]?.definition.isKeyed != isKeyed { return nil }
            return rows.mismatch(with: expected)
        }
    }
}

extension EngineError {
    var isCausedByFault: Bool {
        code == .unavailable || reason == .overloaded || leavesOutcomeUnknown
    }

    /// After any other error, a request must have had no effect.
    var leavesOutcomeUnknown: Bool {
        reason == .outcomeUnknown || code == .cancelled || code == .deadlineExceeded
    }
}
