import MarbleArrow
import MarbleRaft
import NIOCore
import Synchronization
import Testing

@testable import MarbleDB

/// The gate lets a proposal into the log only for the definition that it was prepared for.
@Suite struct DefinitionVersionTests {
    private final class Submitted: Sendable {
        enum Fate { case held, proposed, refused }

        let commands: [ByteBuffer]
        let recorded = Mutex(Fate.held)
        var fate: Fate { recorded.withLock { $0 } }

        init(_ commands: [ByteBuffer]) { self.commands = commands }
    }

    private static let changes: [CatalogChange] = [
        .drop(table: "t"), .truncate(table: "t"), .rename(table: "t", to: "v"),
        .partition(table: "t", by: "id"),
        .options(table: "t", [("compression", "none")]),
        .index(table: "t", IndexChange(.addUnique, TableIndex(name: "one", columns: ["id"]))),
    ]

    private let log = LoggedDatabase()
    private let gate: WriteGate

    init() throws {
        gate = WriteGate(log.database)
        for name in ["t", "u"] { try log.create(name, primaryKey: ["id"]) }
    }

    private func submit(_ commands: [ByteBuffer], preparedAt index: RaftIndex) -> Submitted {
        let submitted = Submitted(commands)
        let id = ObjectIdentifier(submitted)
        gate.submit(
            WriteGate.Proposal(commands, owner: id, firstToken: 0, preparedAt: index) {
                payloads in
                submitted.recorded.withLock { $0 = payloads == nil ? .refused : .proposed }
            })
        return submitted
    }

    private func submit(_ change: CatalogChange) throws -> Submitted {
        submit(try change.commands(log.database.commands), preparedAt: log.database.lastApplied)
    }

    private func upsert(into table: String) throws -> [ByteBuffer] {
        let write = TableWrite(
            table: table, operation: .upsert, rows: DatabaseFixtures.batch([.init(id: 1)]))
        let commit = Commit(reads: ReadSet(index: 0), writes: [write])
        guard case .one(let command) = try log.database.commands.entries(for: commit, streamID: 1)
        else { return [] }
        return [command]
    }

    private func addingColumn(unchangedSince index: RaftIndex? = nil) throws -> CatalogChange {
        let fields = try log.database.table(named: "t").schema.fields + [ArrowField("added", .utf8)]
        return .alter(
            table: "t", schema: ArrowSchema(fields), renamed: [:], defaults: nil, writeID: index)
    }

    @Test(arguments: changes.indices, [true, false])
    func `proposals wait for a redefinition of their table, and are refused if it is applied`(
        change: Int, isApplied: Bool
    ) throws {
        let (index, own, other) = (
            log.database.lastApplied, try upsert(into: "t"), try upsert(into: "u")
        )
        let redefinition = try submit(Self.changes[change])
        let waiting = [submit(own, preparedAt: index), try submit(addingColumn())]
        #expect(waiting.map(\.fate) == [.held, .held])
        #expect(submit(other, preparedAt: index).fate == .proposed)
        for command in redefinition.commands where isApplied { try log.commit(command) }
        gate.settle(0...UInt64(redefinition.commands.count - 1), of: ObjectIdentifier(redefinition))
        #expect(
            waiting.map(\.fate) == (isApplied ? [.refused, .refused] : [.proposed, .proposed]))
        #expect(submit(own, preparedAt: index).fate == (isApplied ? .refused : .held))
        #expect(submit(other, preparedAt: index).fate == .proposed)
        #expect(submit(own, preparedAt: 0).fate == .proposed)
    }

    @Test func `a compaction is prepared again after a concurrent truncation`() throws {
        let truncation = try submit(.truncate(table: "t"))
        let compaction = try submit(.compact(table: "t"))
        try log.commit(truncation.commands[0])
        gate.settle(0...0, of: ObjectIdentifier(truncation))
        #expect(compaction.fate == .refused)
    }

    @Test func `conditions fail for a table that was renamed into place`() throws {
        let index: RaftIndex = log.database.lastApplied
        func apply(_ change: CatalogChange) throws {
            for command in try change.commands(log.database.commands) { try log.commit(command) }
        }
        try apply(.drop(table: "u"))
        try apply(.rename(table: "t", to: "u"))
        try apply(.rename(table: "u", to: "t"))
        let stale = #expect(throws: DatabaseError.self) {
            try apply(addingColumn(unchangedSince: index))
        }
        #expect(stale?.reason == .tableAltered)
        // Snapshots store this index.
        #expect(try log.database.table(named: "t").changedIndex > index)
        let conflict = #expect(throws: DatabaseError.self) {
            try apply(.write([], unchangedSince: index, tables: ["t"]))
        }
        #expect(conflict?.isConflict == true)
        try apply(addingColumn(unchangedSince: log.database.lastApplied))
    }
}
