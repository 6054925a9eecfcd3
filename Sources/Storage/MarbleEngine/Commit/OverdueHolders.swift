internal import MarbleRaft

/// The holders that have recently left a request for verdicts unanswered, so that each delays only one round.
struct OverdueHolders: Sendable {
    private var expiries: [RaftNodeID: Instant] = [:]

    mutating func insert(_ holder: RaftNodeID, until expiry: Instant) { expiries[holder] = expiry }

    mutating func remove(_ holder: RaftNodeID) { expiries[holder] = nil }

    /// Moves the overdue holders to the end.
    mutating func ranked(_ holders: [RaftNodeID], now: Instant) -> [RaftNodeID] {
        guard !expiries.isEmpty else { return holders }
        expiries = expiries.filter { $0.value > now }
        return holders.filter { expiries[$0] == nil } + holders.filter { expiries[$0] != nil }
    }
}
