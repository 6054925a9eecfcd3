internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// A batch as one stream has sent it.
struct LinkedBatch {
    var batch: SimulatedBatch
    var stream: UInt64
    /// In the stream, from 0.
    var position: Int
    var pieces: [ByteBuffer]
}

/// The committed entries of all groups, which no node keeps. It checks each link when its entry is committed.
struct CommittedLogs {
    private struct EntryID: Hashable {
        var shard: Int?
        var index: RaftIndex
        var term: RaftTerm
    }

    private var written: [EntryID: RaftEntry] = [:]
    private var batches: [EntryID: LinkedBatch] = [:]
    private var committed: [Int?: [RaftEntry]] = [:]
    /// By shard, as the committed release entries have raised them.
    private(set) var floors: [Int: RaftIndex] = [:]
    /// By shard and index, the root entry that links to a shard's entry.
    private var linkingIndexes: [Int: [RaftIndex: RaftIndex]] = [:]

    mutating func record(_ entries: [RaftEntry], shard: Int?) {
        for entry in entries {
            written[EntryID(shard: shard, index: entry.index, term: entry.term)] = entry
        }
    }

    /// Records the batches that the root's leader has appended.
    mutating func record(_ appended: [LinkedBatch], from first: RaftIndex, term: RaftTerm) {
        for (index, batch) in zip(first..., appended) {
            batches[EntryID(shard: nil, index: index, term: term)] = batch
        }
    }

    func entries(of shard: Int?) -> [RaftEntry] { committed[shard] ?? [] }

    func batch(of entry: RaftEntry) -> LinkedBatch? {
        batches[EntryID(shard: nil, index: entry.index, term: entry.term)]
    }

    /// The index of a shard's last committed piece; 0 if there is none.
    func lastPiece(of shard: Int) -> RaftIndex {
        entries(of: shard).last { $0.kind == .command }?.index ?? 0
    }

    /// The last root entry that links to one of a shard's entries through an index; 0 if there is none.
    func lastLinkingIndex(shard: Int, through index: RaftIndex) -> RaftIndex {
        linkingIndexes[shard]?.lazy.filter { $0.key <= index }.map(\.value).max() ?? 0
    }

    /// Whether a floor has passed a piece that nothing links to.
    var hasReleasedAbandonedPiece: Bool {
        floors.contains { shard, floor in
            entries(of: shard).prefix(Int(floor)).contains {
                $0.kind == .command && linkingIndexes[shard]?[$0.index] == nil
            }
        }
    }

    /// Appends a group's next committed entry.
    mutating func commit(term: RaftTerm, shard: Int?) throws(InvariantViolation) -> RaftEntry {
        let index = RaftIndex(entries(of: shard).count + 1)
        guard let entry = written[EntryID(shard: shard, index: index, term: term)] else {
            throw .init(
                invariant: .stateMachineSafety, detail: "entry \(index) is committed, but unwritten"
            )
        }
        committed[shard, default: []].append(entry)
        guard entry.hasLinks, let trailer = RaftLinks.split(entry.payload)?.trailer else {
            return entry
        }
        switch trailer.kind {
        case .release:
            for link in trailer.links {
                floors[link.shard] = max(floors[link.shard] ?? 0, link.index)
            }
        case .command: try add(trailer.links, of: entry)
        }
        return entry
    }

    private mutating func add(_ links: [RaftLink], of entry: RaftEntry) throws(InvariantViolation) {
        let linked = links.map { link in
            entries(of: link.shard).dropFirst(Int(link.index) - 1).first
                .flatMap { $0.term == link.term ? $0.payload : nil }
        }
        guard linked == batch(of: entry)?.pieces else {
            throw .init(
                invariant: .linksResolve,
                detail: "the links of entry \(entry.index) aren't its committed pieces: \(links)")
        }
        for link in links {
            let floor = floors[link.shard] ?? 0
            guard link.index > floor else {
                throw .init(
                    invariant: .linksAboveFloors,
                    detail: "entry \(entry.index) has \(link), but the floor is \(floor)")
            }
            linkingIndexes[link.shard, default: [:]][link.index] = entry.index
        }
    }
}
