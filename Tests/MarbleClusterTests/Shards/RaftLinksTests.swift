import MarbleReplication
import NIOCore
import Testing

@Suite struct RaftLinksTests {
    private static let links = RaftLinks(
        rootTerm: 7, links: [RaftLink(shard: 63, index: 0x0102, term: 3)])
    private static let bytes: [UInt8] = [
        63, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0,
        7, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0,
    ]

    @Test func `the trailer has the links, the term, the count and the kind`() {
        let payload = Self.links.appended(to: ByteBuffer(bytes: [0xAB]))
        #expect(Array(payload.readableBytesView) == [0xAB] + Self.bytes)
    }

    @Test(arguments: [RaftLinks.Kind.command, .release], [0, 1, 64])
    func `a payload splits into what it was made of`(kind: RaftLinks.Kind, count: Int) throws {
        let links = RaftLinks(
            kind, rootTerm: .max,
            links: (0..<count).map { RaftLink(shard: $0, index: .max - UInt64($0), term: 2) })
        // The readable bytes don't start at offset 0.
        var payload = links.appended(to: ByteBuffer(string: "..command"))
        payload.moveReaderIndex(forwardBy: 2)
        let (command, trailer) = try #require(RaftLinks.split(payload))
        #expect(String(buffer: command) == "command")
        #expect(trailer == links)
    }

    @Test func `a trailer that lacks its first bytes is refused`() {
        for count in 1...Self.bytes.count {
            var payload = ByteBuffer(bytes: Self.bytes)
            payload.moveReaderIndex(forwardBy: count)
            #expect(RaftLinks.split(payload) == nil, "without \(count) bytes")
        }
    }

    /// The shard, the shard's highest byte, the count, the count's highest byte, and the kind.
    @Test(arguments: [(0, 64), (7, 0x80), (32, 2), (35, 0xFF), (36, 2)] as [(Int, UInt8)])
    func `a field out of range is refused`(offset: Int, value: UInt8) {
        var bytes = Self.bytes
        bytes[offset] = value
        #expect(RaftLinks.split(ByteBuffer(bytes: bytes)) == nil)
    }
}
