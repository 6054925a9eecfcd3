internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// What the tables must contain at each index of the root's log.
struct TableModel {
    enum Effect { case applied, repeated, refused }

    /// By root index.
    private(set) var contents = [SimulatedTables.Contents()]
    /// By a batch's value, the index at which it took effect.
    private(set) var effectIndexes: [Int64: RaftIndex] = [:]
    /// By the value of a batch without keys, the shard that has its rows. Splits don't move them.
    private var appendedShards: [Int64: Int] = [:]
    private var committedCounts: [UInt64: Int] = [:]
    private var refusedStreams: Set<UInt64> = []
    private var lastSequences: [String: Int] = [:]

    /// Adds an entry that has no batch.
    mutating func skipEntry() { contents.append(contents[contents.count - 1]) }

    /// The rows at an index in the shards that a node holds.
    func contents(at index: RaftIndex, heldIn tables: SimulatedTables) -> SimulatedTables.Contents {
        var contents = contents[Int(index)]
        guard let held = tables.heldShards?.shards else { return contents }
        let keys = Set(tables.heldKeys(among: Array(contents.keyed.keys)))
        contents.keyed = contents.keyed.filter { keys.contains($0.key) }
        contents.appended = contents.appended.mapValues {
            $0.filter { held[appendedShards[$0] ?? -1] }
        }
        .filter { !$0.value.isEmpty }
        return contents
    }

    /// - Parameters:
    ///   - command: of the batch's entry, with its verdict.
    ///   - shard: of the batch's first piece.
    mutating func apply(_ linked: LinkedBatch, command: ByteBuffer, in shard: Int?)
        throws(InvariantViolation) -> Effect
    {
        skipEntry()
        let (batch, index) = (linked.batch, contents.count - 1)
        let expected = committedCounts[linked.stream] ?? 0
        guard linked.position == expected else {
            throw .init(
                invariant: .streamOrder,
                detail: "entry \(index) has batch \(linked.position) of its stream, not \(expected)"
            )
        }
        committedCounts[linked.stream] = expected + 1
        if batch.operation == .insert,
            batch.keys.contains(where: { contents[index].keyed[$0] != nil })
        {
            refusedStreams.insert(linked.stream)
        }
        // An upsert needs no verdict.
        if batch.operation != .upsert, Self.isRefusedAsUnavailable(command) {
            refusedStreams.insert(linked.stream)
        }
        guard !refusedStreams.contains(linked.stream) else { return .refused }
        guard effectIndexes[batch.value] == nil else { return .repeated }
        if let (name, sequence) = batch.session {
            guard sequence == (lastSequences[name] ?? 0) + 1 else {
                throw .init(
                    invariant: .streamOrder,
                    detail: "entry \(index) has sequence \(sequence) of \(name) out of order")
            }
            lastSequences[name] = sequence
        }
        effectIndexes[batch.value] = RaftIndex(index)
        if batch.table == .appended { appendedShards[batch.value] = shard }
        for key in batch.keys {
            switch batch.table {
            case .keyed: contents[index].keyed[key] = batch.operation == .delete ? nil : batch.value
            case .appended: contents[index].appended[key, default: []].append(batch.value)
            }
        }
        return .applied
    }

    /// The leader logs this refusal when no holder of a shard responds. All other verdicts follow from the rows, so the model
    /// derives them itself.
    private static func isRefusedAsUnavailable(_ command: ByteBuffer) -> Bool {
        let verdict: Verdict? = try? Verdict.split(command).verdict
        guard case .refused(let error)? = verdict else { return false }
        return error.reason == .shardUnavailable
    }
}
