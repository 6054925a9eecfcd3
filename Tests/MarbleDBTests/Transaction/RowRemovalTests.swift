import MarbleArrow
import MarbleReplication
import Testing

@testable import MarbleDB

/// Deletes from a table without a primary key.
@Suite struct RowRemovalTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()
    private let delete = TableWrite(
        table: "t", operation: .delete, rows: DatabaseFixtures.batch([Row(id: 1)]))

    private func commit() throws -> Commit {
        try log.create()
        try log.write([Row(id: 1), Row(id: 2), Row(id: 1)])
        var transaction = try DatabaseTransaction(log.database)
        #expect(try transaction.write(delete) == 1)
        return try transaction.commit()
    }

    @Test func `a delete removes one of several identical rows, also in a restored snapshot`()
        throws
    {
        guard case .one(let command) = try log.database.commands.entries(for: commit(), streamID: 1)
        else { return #expect(Bool(false)) }
        #expect(try log.commit(command).rowCount == 1)
        let rows: ArrowRecordBatch? = try log.database.scan(ScanRequest(table: "t")).next()
        #expect(rows.map(DatabaseFixtures.rows)?.map(\.id) == [2, 1])
        let restored = Database()
        try restored.restore(
            from: SnapshotChunks(of: log.database), index: log.database.lastApplied)
        #expect(restored.stateHash() == log.database.stateHash())
    }

    @Test func `a delete is marked, so that a release without it refuses the log`() throws {
        guard case .one(let command) = try log.database.commands.entries(for: commit(), streamID: 1)
        else { return #expect(Bool(false)) }
        #expect(Database.isIncompatible(command) && Database.isExtended(command))
    }

    @Test func `a delete needs all members to know it`() throws {
        let commit: Commit = try commit()
        log.database.setMemberFeatures { RaftFeatures.database.subtracting(.sqlObjects) }
        let error = #expect(throws: DatabaseError.self) {
            try log.database.commands.entries(for: commit, streamID: 1)
        }
        #expect(error?.code == .failedPrecondition)
    }

    @Test func `writes whose reads aren't validated can't delete`() throws {
        try log.create()
        #expect(throws: DatabaseError.self) {
            try log.database.commands.transactionCommand([delete], unchangedSince: nil, tables: [])
        }
    }
}
