import MarbleArrow
import MarbleStore
import NIOCore
import Synchronization
import Testing

@testable import MarbleDB

@Suite struct KeyReservationTests {
    private final class Event: Sendable {
        let state = Mutex(false)
        var hasHappened: Bool { state.withLock { $0 } }
        func happen() { state.withLock { $0 = true } }
    }

    private let log = LoggedDatabase()
    private let gate: WriteGate
    private var table = ReadSet(index: 0)

    init() throws {
        gate = WriteGate(log.database)
        try log.create("t", primaryKey: ["id"])
        table.index = log.database.lastApplied
        table.add(scanOf: try log.database.catalog.outline(of: "t"), condition: nil)
    }

    private func upsert(_ id: Int64) throws -> [ByteBuffer] {
        let write = TableWrite(
            table: "t", operation: .upsert, rows: DatabaseFixtures.batch([.init(id: id)]))
        let commit = Commit(reads: ReadSet(index: 0), writes: [write])
        guard case .one(let command) = try log.database.commands.entries(for: commit, streamID: 1)
        else { return [] }
        return [command]
    }

    private func hashes(_ ids: Int64...) throws -> [[UInt64]] {
        try ids.map {
            try #require(WriteChecker(log.database).keyHashes(of: upsert($0), reads: nil))
        }
    }

    private func proposal(_ commands: [ByteBuffer], _ event: Event) -> WriteGate.Proposal {
        WriteGate.Proposal(commands, owner: ObjectIdentifier(event), firstToken: 0) { _ in
            event.happen()
        }
    }

    private func submit(_ commands: [ByteBuffer]) -> Event {
        let event = Event()
        gate.submit(proposal(commands, event))
        return event
    }

    @Test func `only the upserts of reserved keys wait`() throws {
        #expect(try gate.tryReserve(table, keyHashes: hashes(1), as: 1) == [])
        let (same, other) = try (submit(upsert(1)), submit(upsert(2)))
        #expect(!same.hasHappened && other.hasHappened)
        gate.release(1)
        #expect(same.hasHappened)
    }

    @Test func `keys are free unless they are reserved or being written`() throws {
        #expect(try gate.tryReserve(table, keyHashes: hashes(1), as: 1) == [])
        let written = try submit(upsert(3))
        #expect(try gate.tryReserve(table, keyHashes: hashes(1, 2, 3), as: 2) == [0, 2])
        #expect(try gate.tryReserve(table, keyHashes: hashes(2), as: 2) == [])
        let grant = Event()
        try gate.reserve(table, keyHashes: hashes(3), as: 3) { grant.happen() }
        #expect(!grant.hasHappened)
        gate.settle(0...0, of: ObjectIdentifier(written))
        #expect(grant.hasHappened)
    }

    @Test func `overlapping reservations don't starve a change of the whole table`() throws {
        #expect(try gate.tryReserve(table, keyHashes: hashes(1), as: 1) == [])
        let truncation = try submit(
            CatalogChange.truncate(table: "t").commands(log.database.commands))
        #expect(try gate.tryReserve(table, keyHashes: hashes(2), as: 2) == [0])
        try gate.reserve(table, keyHashes: hashes(2), as: 2) {}
        #expect(!truncation.hasHappened)
        gate.release(1)
        #expect(truncation.hasHappened)
    }

    @Test(arguments: [true, false]) func `a verdict is proposed only while its keys are reserved`(
        isLost: Bool
    ) throws {
        #expect(try gate.tryReserve(table, keyHashes: hashes(1), as: 1) == [])
        if isLost { gate.releaseAll() }
        #expect(
            try gate.commit(
                [proposal(upsert(1), Event())], reads: [], reservation: 1, needsReservation: true)
                == !isLost)
    }

    @Test func `a scan needs the whole table`() throws {
        #expect(try WriteChecker(log.database).keyHashes(of: upsert(1), reads: table) == nil)
    }

    @Test func `a set keeps its hashes while it grows`() {
        var set = KeyHashSet()
        let lists = (0..<200 as Range<UInt64>).map { [$0 << 56, ~($0 << 1)] }
        #expect(lists.map { set.add($0) } == lists.map { _ in false })
        #expect(lists.joined().allSatisfy { set.intersects([$0]) })
    }

    @Test func `reserved hashes need a table only after many matches`() {
        let hashes: [UInt64] = (0..<10_000 as Range<UInt64>).map {
            let product = ($0 + 1).multipliedFullWidth(by: 0xD6E8_FEB8_6659_FD93)
            return (product.low ^ product.low >> 32) &* 0xD6E8_FEB8_6659_FD93
        }
        let others = Array(hashes[5000...])
        let set = FilteredKeyHashes([Array(hashes[..<2000]), [], Array(hashes[2000..<5000])])
        #expect(!set.intersects(others))
        #expect(set.intersects(others + [hashes[4999]]))
        #expect(!set.hasTable)
        #expect(hashes[..<5000].allSatisfy { set.intersects([$0]) })
        #expect(set.hasTable)
        #expect(!set.intersects(others))
        #expect(!FilteredKeyHashes([]).intersects(hashes))
    }
}
