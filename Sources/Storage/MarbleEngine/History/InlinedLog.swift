internal import MarbleDB
package import MarbleRaft
package import MarbleReplication
internal import NIOCore

/// Reads the root's log in its inlined form (`docs/formats/shards.md`), with pieces from this node's shard logs and, in a
/// distributed cluster, from other nodes.
///
/// A request to another node is a trailer with links. The response has a message for each of the first links, whose body is the
/// piece, or empty if the node doesn't have it.
package struct InlinedLog {
    /// A link of an entry that hasn't been returned yet.
    private struct Slot {
        let link: RaftLink
        var piece: ByteBuffer?
        var isReadLocally = false
        var isDiscardedLocally = false
        /// The other nodes that don't have the piece.
        var lackingNodes: Set<RaftNodeID> = []
    }

    /// The log is read and returned in parts of about this many bytes.
    package static let byteCountMax = 2 << 20
    /// The ticket must fit the smallest `max_message_bytes`.
    private static let linkCountMax = 1024

    private let context: NodeContext
    private var nextIndex: RaftIndex
    private let lastIndex: RaftIndex
    /// Entries without their trailers, each with the positions of its links in `slots`.
    private var pending: ArraySlice<(entry: RaftEntry, slots: Range<Int>)> = []
    private var slots: [Slot] = []
    private var search: ShardSearch

    package init(from first: RaftIndex, through last: RaftIndex, on context: NodeContext) {
        (nextIndex, lastIndex) = (first, last)
        self.context = context
        search = ShardSearch(context)
    }

    /// The next entries; nil at the end. Entries whose pieces no node retains are omitted, like those before the log's start.
    package mutating func next(countMax: UInt64) async throws -> [RaftEntry]? {
        var entries: [RaftEntry] = []
        var byteCount = 0
        while byteCount < Self.byteCountMax, entries.count < countMax {
            if pending.isEmpty { try await readEntries() }
            guard case (var entry, let range)? = pending.first else { break }
            let isComplete: Bool
            do {
                isComplete = try await resolve(range)
            } catch  where !entries.isEmpty {
                // An archive gets everything before the entry. The next call fails in the same way.
                break
            }
            if !pending.isEmpty {
                // A slice retains the elements that it has removed.
                pending[pending.startIndex].entry.payload = ByteBuffer()
                pending.removeFirst()
            }
            for position in range {
                guard let piece = slots[position].piece.take(), isComplete else { continue }
                RaftLinks.inline(piece, into: &entry.payload)
            }
            guard isComplete else { continue }
            byteCount += entry.payload.readableBytes
            entries.append(entry)
        }
        return entries.isEmpty ? nil : entries
    }

    /// Discards what it has read ahead if that includes a large entry or piece, which `next` then reads again.
    mutating func discardLargeReadAhead() {
        let byteCount =
            pending.reduce(0) { $0 + $1.entry.payload.readableBytes }
            + slots.reduce(0) { $0 + ($1.piece?.readableBytes ?? 0) }
        guard byteCount > 2 * Self.byteCountMax else { return }
        nextIndex = pending.first?.entry.index ?? nextIndex
        (pending, slots) = ([], [])
    }

    private mutating func readEntries() async throws {
        guard nextIndex <= lastIndex else { return }
        let entries = try await context.raft.entries(
            from: nextIndex, byteCountMax: Self.byteCountMax)
        nextIndex = (entries.last?.index ?? lastIndex) + 1
        (pending, slots) = ([], [])
        for var entry in entries where entry.index <= lastIndex {
            let start = slots.count
            if entry.hasLinks, let (command, trailer) = RaftLinks.split(entry.payload) {
                (entry.payload, entry.hasLinks) = (command, false)
                switch trailer.kind {
                case .release: entry.kind = .noop
                case .command: slots += trailer.links.map { Slot(link: $0) }
                }
            }
            pending.append((entry, start..<slots.count))
        }
    }

    // MARK: Pieces

    /// Obtains the pieces of one entry, and with them some of the following entries' pieces. Returns whether it has them all.
    private mutating func resolve(_ range: Range<Int>) async throws -> Bool {
        let raft = context.raft
        while let first = range.first(where: { !slots[$0].isReadLocally }) {
            let links = slots[first...].prefix(Self.linkCountMax).map(\.link)
            let results = try await raft.pieces(of: links, byteCountMax: Self.byteCountMax)
            for (position, result) in zip(first..., results) {
                slots[position].isReadLocally = true
                switch result {
                case .found(let piece): slots[position].piece = piece
                case .discarded: slots[position].isDiscardedLocally = true
                case .absent: break
                }
            }
        }
        guard let lacking = slots[range].first(where: { $0.piece == nil }) else { return true }
        guard raft.shards?.pool?.placements == nil else { return try await fetch(range) }
        guard !lacking.isDiscardedLocally else {
            throw EngineError(
                .unavailable,
                "this node no longer has entry \(lacking.link.index) of shard \(lacking.link.shard); read the log on another node"
            )
        }
        // The piece is on its way to this node, whose log ends here for now.
        (pending, nextIndex) = ([], lastIndex + 1)
        return false
    }

    private mutating func fetch(_ range: Range<Int>) async throws -> Bool {
        while let position = range.first(where: { slots[$0].piece == nil }) {
            let shard = slots[position].link.shard
            let node = context.directory.candidates(for: shard).first {
                !search.hasFailed($0) && !slots[position].lackingNodes.contains($0)
            }
            guard let node else {
                if let outage = search.outage(of: ShardSet(shard: shard)) { throw outage }
                return false
            }
            try await fetch(from: node, for: range, startingAt: position)
        }
        return true
    }

    /// Requests one piece, and the following ones that the node is likely to have.
    private mutating func fetch(
        from node: RaftNodeID, for range: Range<Int>, startingAt first: Int
    ) async throws {
        // Only shards that this entry needs are read ahead, which bounds the pieces that wait in memory.
        var shards = ShardSet(shards: slots[range].filter { $0.piece == nil }.map(\.link.shard))
        shards.formIntersection(context.directory.pool?.shards(of: node) ?? [])
        shards[slots[first].link.shard] = true
        let positions = Array(
            (first..<slots.count).lazy.filter { [slots] in
                slots[$0].piece == nil && shards[slots[$0].link.shard]
                    && !slots[$0].lackingNodes.contains(node)
            }.prefix(Self.linkCountMax))
        let links = RaftLinks(rootTerm: 0, links: positions.map { slots[$0].link })
        let answers = try await search.ask(.pieces, for: shards, at: node) { _ in
            links.appended(to: ByteBuffer())
        } decode: { messages in
            if (1...positions.count).contains(messages.count) { return messages.map(\.body) }
            throw EngineError.malformedHistoryMessage
        }
        for (position, piece) in zip(positions, answers?.first?.answer ?? []) {
            if piece.readableBytes > 0 {
                slots[position].piece = piece
            } else {
                slots[position].lackingNodes.insert(node)
            }
        }
    }

    /// Sends another node the first of the pieces that it requests.
    static func answer(
        _ request: ByteBuffer, _ raft: any RaftPort, to sink: any MessageSink
    ) async throws {
        guard let (command, trailer) = RaftLinks.split(request), command.readableBytes == 0,
            trailer.links.count <= linkCountMax
        else { throw EngineError.malformedHistoryMessage }
        for result in try await raft.pieces(of: trailer.links, byteCountMax: byteCountMax) {
            var message = StreamMessage()
            if case .found(let piece) = result { message.body = piece }
            try await sink.gather(message)
        }
    }
}
