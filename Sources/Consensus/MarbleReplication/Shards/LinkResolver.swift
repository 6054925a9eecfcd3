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

    /// Still with their trailers.
    private var backlog: [RaftEntry] = []
    /// Of the next entry in `backlog`.
    private var position: Int = 0
    /// What the next entry has received for its first links, while it waits for another. No link is resolved twice.
    private var attachments: [ByteBuffer] = []
    /// The link that the next entry waits for.
    private(set) var awaitedLink: RaftLink?
    /// In log order.
    var releases: Deque<Release> = []

    /// The entry that is applied next; nil if none waits.
    var nextIndex: RaftIndex? { position < backlog.count ? backlog[position].index : nil }

    /// Replaces the waiting entries.
    mutating func load(_ entries: [RaftEntry]) {
        (backlog, position, attachments, awaitedLink) = (entries, 0, [], nil)
    }

    /// Removes and returns the next entries whose links can be resolved, with their attachments. A release becomes a no-op.
    ///
    /// - Parameter payload: gets a link and the index of its root entry; returns nil if this node can't provide it yet.
    mutating func takeResolved(
        byteCountMax: Int, payload: (RaftLink, RaftIndex) -> ByteBuffer?
    ) -> [RaftEntry] {
        var resolved: [RaftEntry] = []
        var byteCount = 0
        while byteCount < byteCountMax, position < backlog.count {
            var entry: RaftEntry = backlog[position]
            if entry.hasLinks, !resolve(&entry, payload: payload) { return resolved }
            if resolved.isEmpty { resolved.reserveCapacity(min(backlog.count - position, 256)) }
            byteCount += entry.byteCount
            resolved.append(entry)
            position += 1
        }
        if position == backlog.count { load([]) }
        return resolved
    }

    /// Replaces the entry's trailer with its attachments. Returns false if the entry must wait.
    private mutating func resolve(
        _ entry: inout RaftEntry, payload: (RaftLink, RaftIndex) -> ByteBuffer?
    ) -> Bool {
        entry.hasLinks = false
        guard let (command, trailer) = RaftLinks.split(entry.payload) else {
            // Leaders check trailers, so a later release wrote this one. The state machine stops at an empty command, whereas
            // it might mistake the trailer for a part of the real one.
            entry.payload = ByteBuffer()
            return true
        }
        entry.payload = command
        switch trailer.kind {
        case .command:
            while attachments.count < trailer.links.count {
                let link: RaftLink = trailer.links[attachments.count]
                guard let attachment = payload(link, entry.index) else {
                    awaitedLink = link
                    return false
                }
                if attachments.isEmpty { attachments.reserveCapacity(trailer.links.count) }
                attachments.append(attachment)
            }
            awaitedLink = nil
            entry.attachments = exchange(&attachments, with: [])
        case .release:
            entry.kind = .noop
            releases.append(Release(index: entry.index, floors: trailer.links))
        }
        return true
    }
}
