internal import DequeModule
internal import MarbleRaft
internal import NIOCore

/// Committed entries of the root that wait for the shard entries that they link to.
struct LinkResolver {
    /// A committed release entry.
    struct Release {
        var index: RaftIndex
        var floors: [RaftLink]
    }

    private var backlog: Deque<RaftEntry> = []
    /// The links of the first entry that are still unresolved; nil before its trailer has been read.
    private var unresolved: ArraySlice<RaftLink>?
    /// In log order.
    var releases: Deque<Release> = []

    /// The entry that is applied next; nil if none waits.
    var nextIndex: RaftIndex? { backlog.first?.index }

    /// The link that the next entry waits for.
    var awaitedLink: RaftLink? { unresolved?.first }

    /// Replaces the waiting entries.
    mutating func load(_ entries: [RaftEntry]) {
        backlog = Deque(entries)
        unresolved = nil
    }

    /// Removes and returns the next entries whose links can be resolved, with their attachments. A release becomes a no-op.
    ///
    /// - Parameter payload: gets a link and the index of its root entry; returns nil if this node can't provide it yet.
    mutating func takeResolved(
        byteCountMax: Int, payload: (RaftLink, RaftIndex) -> ByteBuffer?
    ) -> [RaftEntry] {
        var resolved: [RaftEntry] = []
        var byteCount = 0
        while byteCount < byteCountMax, !backlog.isEmpty {
            if unresolved == nil, backlog[0].hasLinks { readTrailer() }
            while let link = unresolved?.first {
                guard let attachment = payload(link, backlog[0].index) else { return resolved }
                backlog[0].attachments.append(attachment)
                unresolved?.removeFirst()
            }
            unresolved = nil
            let entry = backlog.removeFirst()
            byteCount += entry.byteCount
            resolved.append(entry)
        }
        return resolved
    }

    private mutating func readTrailer() {
        backlog[0].hasLinks = false
        guard let (command, trailer) = RaftLinks.split(backlog[0].payload) else {
            // Leaders check trailers, so a later release wrote this one. The state machine stops at an empty command, whereas
            // it might mistake the trailer for a part of the real one.
            backlog[0].payload = ByteBuffer()
            return
        }
        backlog[0].payload = command
        switch trailer.kind {
        case .command:
            unresolved = trailer.links[...]
            backlog[0].attachments.reserveCapacity(trailer.links.count)
        case .release:
            backlog[0].kind = .noop
            releases.append(Release(index: backlog[0].index, floors: trailer.links))
        }
    }
}
