import MarbleArrow
import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct ImportLedgerTests {
    typealias Row = DatabaseFixtures.Row

    /// A database that retains 8 sessions, with the table "t" of generation 1.
    private func makeLog() throws -> LoggedDatabase {
        var configuration = DatabaseConfiguration()
        configuration.sessionCountMax = 8
        let log = LoggedDatabase(configuration: configuration)
        try log.create()
        return log
    }

    private func record(_ session: String, _ sequence: UInt64, in log: LoggedDatabase) throws {
        let name = session.replacing("\"", with: "\\\"")
        try log.write(
            [Row(id: 1)], appMetadata: #"{"session": "\#(name)", "sequence": \#(sequence)}"#)
    }

    private func evictAll(in log: LoggedDatabase) throws {
        for _ in 0..<20 { try record("job \(log.entries.count)", 0, in: log) }
    }

    private func restored(_ log: LoggedDatabase) throws -> Database {
        let database = Database()
        try database.restore(
            from: SnapshotChunks(of: log.database), index: log.database.lastApplied)
        return database
    }

    @Test(arguments: ["", "\"ann\"/"])
    func `the generations of a table follow its renames`(owner: String) {
        func session(_ table: String) -> String { owner + ImportSession.ofTable(named: table).name }
        var sessions = SessionTable(DatabaseConfiguration())
        _ = sessions.remember(
            AppliedOutcome(index: 9, term: 1, rowCount: 0), session: session("a"), sequence: 7,
            at: 9)
        for (old, new) in [("a", "b"), ("b", "c"), ("x", "y")] {
            _ = sessions.followRename(ofTable: old, to: new)
        }
        #expect(sessions.last(of: session("c"))?.sequence == 7)
        #expect(sessions.last(of: session("y")) == nil)
    }

    @Test(arguments: ["", "\"ann\"/"])
    func `the progress of an import survives eviction and snapshots`(owner: String) throws {
        let log = try makeLog()
        let (file, other) = (owner + "import 1 ab 0", owner + "import 1 AB 0")
        try record(file, 5, in: log)
        try record(other, 5, in: log)
        try evictAll(in: log)
        for database in [log.database, try restored(log)] {
            #expect(database.lastWrite(ofSession: file)?.sequence == 5)
            #expect(database.lastWrite(ofSession: other) == nil)
        }
        try record(file, 9, in: log)
        #expect(log.database.lastWrite(ofSession: file)?.sequence == 9)
        try evictAll(in: log)
        #expect(log.database.lastWrite(ofSession: file)?.sequence == 9)
    }

    @Test func `an evicted import does not change which writes are applied`() throws {
        let log = try makeLog()
        let payload = try log.payload(
            DatabaseFixtures.batch([Row(id: 1)]),
            appMetadata: #"{"session": "import 1 ab 0", "sequence": 5}"#)
        _ = try log.apply(payload)
        try evictAll(in: log)
        let count = try log.rows().count
        #expect(throws: DatabaseError.self) { try record("import 1 ab 0", 5, in: log) }
        _ = try log.apply(payload)
        #expect(try log.rows().count == count + 1)
    }

    @Test func `only the generations that an import can reach are retained`() throws {
        let log = try makeLog()
        // The name "t" links to generation 50, which follows generation 40. Nothing links to generation 30.
        try record(ImportSession.ofTable(named: "t").name, 50 << 16, in: log)
        try record(ImportSession.predecessor(generation: 50).name, 40 * 2 + 1, in: log)
        for generation in [30, 40, 50] { try record("import \(generation) ab 0", 1, in: log) }
        try evictAll(in: log)
        let retained: [Int] = [30, 40, 50].filter {
            log.database.lastWrite(ofSession: "import \($0) ab 0") != nil
        }
        #expect(retained == [40, 50])
    }

    @Test func `callers with grants cannot exhaust the ledger for others`() {
        var ledger = ImportLedger(
            limits: ImportLedger.Limits(withoutGrants: 64, withGrants: 96, perCallerWithGrants: 64))
        func fill(as owner: String) -> Int {
            let names: [String] = (0..<100).map { owner + "import 1 ab \($0)" }
            for name in names { ledger.add(ImportLedger.Progress(sequence: 1, index: 1), of: name) }
            #expect(ledger.room(for: names[0]) == 0)
            return names.filter { ledger[$0] != nil }.count
        }
        let counts: [Int] = [fill(as: "\"ann\"/"), fill(as: "\"bob\"/"), fill(as: "")]
        #expect(counts == [64, 32, 64])
        ledger.prune(for: [], live: [])
        #expect(
            ledger
                == ImportLedger(
                    limits: ImportLedger.Limits(
                        withoutGrants: 64, withGrants: 96, perCallerWithGrants: 64)))
    }

    @Test func `snapshots omit the ledger while a member cannot read it`() throws {
        let log = try makeLog()
        try record("import 1 ab 0", 5, in: log)
        try evictAll(in: log)
        #expect(log.database.retainsImport(session: "import 1 ab 0") == true)
        log.database.setMemberFeatures { RaftFeatures.database.subtracting(.importLedger) }
        #expect(log.database.retainsImport(session: "import 1 ab 0") == false)
        #expect(try restored(log).lastWrite(ofSession: "import 1 ab 0") == nil)
    }
}
