import MarbleRaft

/// The clients' streams of which a batch was refused in the current term: what comes behind it, and was on
/// its way already, must not be written.
///
/// It is part of the state: what it remembers depends on the log alone. A stream's batches all belong to one
/// term, so a later term's first command clears it.
struct RefusedStreams: Sendable, Equatable {
    /// More than a leader has open at a time. Of more the first ones are forgotten.
    static let countMax = 65536

    private(set) var term: RaftTerm = 0
    /// The index of the refused batch, by stream.
    private(set) var indices: [UInt64: RaftIndex] = [:]

    /// The log index of the batch that was refused before in the same stream.
    mutating func refusedIndex(of streamID: UInt64?, term: RaftTerm) -> RaftIndex? {
        guard !indices.isEmpty else { return nil }
        guard term == self.term else {
            indices = [:]
            return nil
        }
        return streamID.flatMap { indices[$0] }
    }

    /// Remembers that a stream's batch at `index` was refused.
    mutating func refuse(_ streamID: UInt64, at index: RaftIndex, term: RaftTerm) {
        if term != self.term { indices = [:] }
        self.term = term
        indices[streamID] = index
        guard indices.count > Self.countMax else { return }
        // Half of them at once, so that it isn't due again soon.
        let middle = indices.values.sorted()[indices.count / 2]
        indices = indices.filter { $0.value >= middle }
    }

    /// By the order of their refusal.
    var sorted: [(streamID: UInt64, index: RaftIndex)] {
        indices.map { (streamID: $0.key, index: $0.value) }.sorted { $0.index < $1.index }
    }
}
