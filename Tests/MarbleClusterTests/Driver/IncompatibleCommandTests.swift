import MarbleRaft
import NIOCore
import Testing

@testable import MarbleCluster
@testable import MarbleReplication

@Suite("Commands that earlier releases don't know")
struct IncompatibleCommandTests {
    @Test func `they are marked where they are stored and sent`() {
        let fixture = DriverFixture { $0.isIncompatible = { $0.readableBytes > 10 } }
        fixture.lead()
        fixture.propose(byteCount: 10)
        fixture.propose(byteCount: 11)
        let written = fixture.ports.writes.flatMap(\.entries)
        #expect(written.map(\.kindCode) == [0, 1, 3])
        // The leader sends the commands only after a follower has accepted its first entry.
        fixture.persist()
        fixture.accept(through: 1, from: 2)
        let sent = fixture.ports.sent.flatMap(\.entries).filter { $0.kind == .command }
        #expect(Set(sent.map(\.kindCode)) == [1, 3])
        #expect(sent.allSatisfy { $0.isIncompatible == ($0.payload.readableBytes > 10) })
    }

    @Test func `those that the releases with that mark don't know have another one`() {
        let fixture = DriverFixture {
            $0.isIncompatible = { $0.readableBytes > 10 }
            $0.isExtended = { $0.readableBytes > 11 }
        }
        fixture.lead()
        for byteCount in 10...12 { fixture.propose(byteCount: byteCount) }
        #expect(fixture.ports.writes.flatMap(\.entries).map(\.kindCode) == [0, 1, 3, 4])
        #expect(RaftEntry(index: 1, term: 1, kindCode: 4, payload: ByteBuffer())?.kindCode == 4)
    }
}
