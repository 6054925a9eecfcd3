import MarbleRaft
import NIOCore
import Testing

@testable import MarbleReplication

@Suite struct LinkResolverTests {
    private func entry(_ index: RaftIndex, _ kind: RaftLinks.Kind = .command, shards: [Int])
        -> RaftEntry
    {
        let links = shards.map { RaftLink(shard: $0, index: index, term: 1) }
        let payload = RaftLinks(kind, rootTerm: 1, links: links).appended(
            to: ByteBuffer(string: "command"))
        var entry = RaftEntry(index: index, term: 1, kind: .command, payload: payload)
        entry.hasLinks = true
        return entry
    }

    @Test func `an entry that waits keeps its earlier attachments`() {
        var resolver = LinkResolver()
        resolver.load([
            entry(1, .release, shards: [0]), entry(2, shards: [0, 1, 2]), entry(3, shards: [3]),
        ])
        var asked: [Int] = []
        let first = resolver.takeResolved(byteCountMax: .max) { link, _ in
            asked.append(link.shard)
            return link.shard == 1 ? nil : link.placeholder
        }
        #expect(first.map(\.kind) == [.noop])
        #expect(resolver.nextIndex == 2 && resolver.awaitedLink?.shard == 1)
        var rest: [RaftEntry] = []
        for next in [3, nil] as [RaftIndex?] {
            rest += resolver.takeResolved(byteCountMax: 1) { link, _ in
                asked.append(link.shard)
                return link.placeholder
            }
            #expect(resolver.nextIndex == next && resolver.awaitedLink == nil)
        }
        #expect(asked == [0, 1, 1, 2, 3])
        let shards = rest.map { $0.attachments.compactMap(RaftLink.shard(ofPlaceholder:)) }
        #expect(shards == [[0, 1, 2], [3]])
        #expect(rest.allSatisfy { !$0.hasLinks && $0.payload == ByteBuffer(string: "command") })
    }

    @Test func `new entries don't inherit the attachments of one that waited`() {
        var resolver = LinkResolver()
        resolver.load([entry(1, shards: [0, 1])])
        _ = resolver.takeResolved(byteCountMax: .max) { link, _ in
            link.shard == 1 ? nil : link.placeholder
        }
        resolver.load([entry(5, shards: [2])])
        #expect(resolver.awaitedLink == nil)
        let taken = resolver.takeResolved(byteCountMax: .max) { link, _ in link.placeholder }
        #expect(taken.map(\.attachments) == [[RaftLink(shard: 2, index: 5, term: 1).placeholder]])
    }
}
