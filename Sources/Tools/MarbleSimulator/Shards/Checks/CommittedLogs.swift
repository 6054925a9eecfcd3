internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// A batch as one stream has sent it.
struct LinkedBatch {
    var batch: SimulatedBatch
    var stream: UInt64
    /// In the stream, from 0.
    var position: Int
}

/// The committed entries of all groups, which no node keeps. It checks each link when its entry is committed.
struct CommittedLogs {
    private struct EntryID: Hashable {
        var shard: Int?
        var index: RaftIndex
        var term: RaftTerm
    }

    private var written: [EntryID: RaftEntry] = [:]
    /// By transmission.
    private var batches: [Int: LinkedBatch] = [:]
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

    /// Records a batch that a client is about to send, and numbers the transmission.
    mutating func record(_ batch: inout SimulatedBatch, stream: UInt64, position: Int) {
        batch.transmission = batches.count + 1
        batches[batch.transmission] = LinkedBatch(batch: batch, stream: stream, position: position)
    }

    func entries(of shard: Int?) -> [RaftEntry] { committed[shard] ?? [] }

    /// The piece that a committed record carries instead of links.
    func inlinedPiece(at index: RaftIndex) -> InlinedPiece? {
        let entry: RaftEntry = entries(of: nil)[Int(index) - 1]
        guard entry.hasLinks, let (command, trailer) = RaftLinks.split(entry.payload),
            trailer.links.isEmpty
        else { return nil }
        return InlinedPiece(record: command)
    }

    /// Of a resolved entry.
    func pieces(of entry: RaftEntry) -> [ByteBuffer] {
        inlinedPiece(at: entry.index).map { [$0.payload] } ?? entry.attachments
    }

    /// Nil unless all pieces of a resolved entry are from one transmission.
    func batch(of entry: RaftEntry) -> LinkedBatch? {
        let transmissions: Set<Int> = Set(
            pieces(of: entry).map { SimulatedBatch.transmission(of: $0) ?? 0 })
        return transmissions.count == 1 ? transmissions.first.flatMap { batches[$0] } : nil
    }

    /// A committed entry of the root as a state machine receives it.
    func resolved(at index: RaftIndex) -> RaftEntry {
        var entry: RaftEntry = entries(of: nil)[Int(index) - 1]
        guard entry.hasLinks, let (command, trailer) = RaftLinks.split(entry.payload) else {
            return entry
        }
        (entry.payload, entry.hasLinks) = (command, false)
        switch trailer.kind {
        case .command: entry.attachments = trailer.links.compactMap(piece)
        case .release: entry.kind = .noop
        }
        return entry
    }

    private func piece(of link: RaftLink) -> ByteBuffer? {
        entries(of: link.shard).dropFirst(Int(link.index) - 1).first.flatMap {
            $0.term == link.term ? $0.payload : nil
        }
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
        case .command:
            try add(trailer.links, of: entry)
            guard trailer.rootTerm == entry.term else {
                throw .init(
                    invariant: .linksOfOwnTerm,
                    detail: "entry \(index) of term \(term) has links of term \(trailer.rootTerm)")
            }
        }
        return entry
    }

    private mutating func add(_ links: [RaftLink], of entry: RaftEntry) throws(InvariantViolation) {
        guard links.allSatisfy({ piece(of: $0) != nil }) else {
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
