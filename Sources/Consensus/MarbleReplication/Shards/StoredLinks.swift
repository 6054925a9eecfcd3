package import MarbleRaft
package import NIOCore

/// Resolves links in a node's log store, for readers of the log other than the driver. Blocking.
package struct StoredLinks {
    /// What the store has for a link.
    package enum Piece: Sendable {
        case found(ByteBuffer)
        /// The shard's log begins after the piece.
        case discarded
        /// The piece has not arrived, or the shard is not on this node.
        case absent
    }

    private let store: any RaftLogStore

    package init(_ store: any RaftLogStore) { self.store = store }

    /// The pieces of the first links, until they have `byteCountMax` bytes.
    package func pieces(of links: [RaftLink], byteCountMax: Int) throws(RaftError) -> [Piece] {
        var pieces: [Piece] = []
        var byteCount = 0
        for link in links where byteCount < byteCountMax {
            let piece = try piece(of: link)
            if case .found(let payload) = piece { byteCount += payload.readableBytes }
            pieces.append(piece)
        }
        return pieces
    }

    /// The first entry of the root in a range that depends on shard entries which the store lacks; nil if there is none.
    package func firstUnresolved(
        ofGroup root: RaftGroupID, from first: RaftIndex, through last: RaftIndex
    ) throws(RaftError) -> RaftIndex? {
        var next = first
        while next <= last {
            let entries = try store.entries(
                group: root, from: next, through: last, byteCountMax: 4 << 20)
            guard let end = entries.last else { break }
            for entry in entries where entry.hasLinks {
                guard let trailer = RaftLinks.split(entry.payload)?.trailer else { continue }
                for link in trailer.links {
                    let log = try store.recovery(group: ShardPool.groupID(ofShard: link.shard))
                    // New entries of a shard must not land below a floor, where they would be discarded.
                    let isPresent =
                        trailer.kind == .release ? link.index <= log.lastIndex : log.has(link)
                    guard isPresent else { return entry.index }
                }
            }
            next = end.index + 1
        }
        return nil
    }

    private func piece(of link: RaftLink) throws(RaftError) -> Piece {
        let group = ShardPool.groupID(ofShard: link.shard)
        let log = try store.recovery(group: group)
        guard link.index > log.baseIndex else { return .discarded }
        guard log.has(link) else { return .absent }
        let entries = try store.entries(
            group: group, from: link.index, through: link.index, byteCountMax: 1)
        return entries.first.map { .found($0.payload) } ?? .absent
    }
}

extension RaftLogRecovery {
    fileprivate func has(_ link: RaftLink) -> Bool {
        link.index > baseIndex && term(at: link.index) == link.term
    }
}
