package import MarbleRaft
internal import NIOCore

/// Resolves links in a node's log store, for readers of the log other than the driver. Blocking.
package struct StoredLinks {
    private let store: any RaftLogStore

    package init(_ store: any RaftLogStore) { self.store = store }

    /// The entries in a form that needs no shard: each command is followed by its attachments, and a release is a no-op.
    ///
    /// The result ends before the first entry that the store can't resolve, or once it has `byteCountMax` bytes.
    package func inlining(_ entries: [RaftEntry], byteCountMax: Int) throws(RaftError)
        -> [RaftEntry]
    {
        var inlined: [RaftEntry] = []
        var byteCount = 0
        for var entry in entries where byteCount < byteCountMax {
            if entry.hasLinks, let (command, trailer) = RaftLinks.split(entry.payload) {
                (entry.payload, entry.hasLinks) = (command, false)
                if trailer.kind == .release { entry.kind = .noop }
                for link in trailer.links where trailer.kind == .command {
                    guard let attachment = try payload(of: link) else { return inlined }
                    entry.payload.writeInteger(
                        UInt64(attachment.readableBytes), endianness: .little)
                    entry.payload.writeImmutableBuffer(attachment)
                    entry.payload.writeRepeatingByte(0, count: -attachment.readableBytes & 7)
                }
            }
            byteCount += entry.payload.readableBytes
            inlined.append(entry)
        }
        return inlined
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

    private func payload(of link: RaftLink) throws(RaftError) -> ByteBuffer? {
        let group = ShardPool.groupID(ofShard: link.shard)
        let log = try store.recovery(group: group)
        guard link.index > log.baseIndex else {
            throw RaftError(
                .unavailable,
                "this node no longer has entry \(link.index) of shard \(link.shard); read the log on another node"
            )
        }
        guard log.has(link) else { return nil }
        return try store.entries(
            group: group, from: link.index, through: link.index, byteCountMax: 1
        ).first?.payload
    }
}

extension RaftLogRecovery {
    fileprivate func has(_ link: RaftLink) -> Bool {
        link.index > baseIndex && term(at: link.index) == link.term
    }
}
