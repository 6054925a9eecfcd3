import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct CatalogObjectTests {
    private let log = LoggedDatabase()

    private func commit(_ change: ObjectChange) throws {
        try log.commit(log.database.commands.objectCommand(change))
    }

    private func define(_ kind: CatalogObject.Kind, _ name: String, as text: String = "") throws {
        try commit(
            .define(CatalogObject(kind: kind, name: name, definition: text), isReplacing: true))
    }

    @Test func `objects are part of snapshots and of the state hash`() throws {
        try define(.schema, "s")
        try define(.view, "s.v", as: "first")
        let earlier: UInt64 = log.database.stateHash()
        try define(.view, "S.V", as: "second")
        let restored = Database()
        try restored.restore(from: SnapshotChunks(of: log.database), index: 3)
        #expect(restored.catalog.objects.all(.view).map(\.definition) == ["second"])
        #expect(restored.stateHash() == log.database.stateHash())
        #expect(restored.stateHash() != earlier)
    }

    @Test func `the catalog's version doesn't repeat after a snapshot is installed`() throws {
        let leader = LoggedDatabase()
        try leader.create("a")
        try leader.commit(leader.database.commands.renameTableCommand(name: "a", to: "b"))
        try log.create("a")
        let earlier: Int = log.database.catalog.version
        try log.database.restore(from: SnapshotChunks(of: leader.database), index: 2)
        #expect(log.database.catalog.version > earlier)
    }

    @Test func `a table can't take the name of a view that was defined after its proposal`() throws
    {
        let creation: ByteBuffer = try log.database.createTableCommand(
            name: "v", schemaMessage: DatabaseFixtures.schemaMessage(DatabaseFixtures.schema),
            primaryKey: [])
        try define(.view, "V")
        let error = #expect(throws: DatabaseError.self) { try log.commit(creation) }
        #expect(error?.reason == .objectExists)
    }

    @Test func `a session takes only its own tables along, and needs no lease`() throws {
        let (first, second): (String, String) = (
            "00000000-0000-0001-0000-000000000001", "00000000-0000-0001-0000-000000000002"
        )
        for session in [first, second] {
            try log.create(QualifiedName(temporary: "t", of: session).stored)
        }
        try log.create("t")
        try define(.session, second, as: "7")
        try commit(.drop(.session, name: first, isCascading: true))
        #expect(log.database.catalog.temporarySessions == [second: 7])
        #expect(log.database.tables.map(\.name) == ["t"])
    }

    @Test func `objects need all members to know them`() throws {
        log.database.setMemberFeatures {
            RaftFeatures([.replication, .database]).subtracting(.sqlObjects)
        }
        let error = #expect(throws: DatabaseError.self) { try define(.schema, "s") }
        #expect(error?.reason == .upgradeRequired)
    }
}
