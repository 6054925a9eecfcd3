import MarbleArrow
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct SessionTableTests {
    typealias Row = DatabaseFixtures.Row

    private func metadata(_ session: String, _ sequence: Int, operation: String = "upsert")
        -> String
    {
        #"{"operation": "\#(operation)", "session": "\#(session)", "sequence": \#(sequence)}"#
    }

    private func failure(_ outcome: WriteOutcome) -> DatabaseError.Code? {
        if case .failed(let error) = outcome { error.code } else { nil }
    }

    @Test func `a repeated write has the first outcome and takes effect once`() throws {
        let log = LoggedDatabase()
        try log.create()
        let payload = try log.payload(
            DatabaseFixtures.batch([Row(id: 1), Row(id: 2)]), appMetadata: metadata("s", 7))
        let first = try log.commit(payload, term: 3)
        #expect(first == WriteReceipt(index: 2, term: 3, rowCount: 2))
        #expect(try log.commit(payload, term: 5) == first)
        #expect(try log.rows().count == 2)
        #expect(try log.write([Row(id: 3)], appMetadata: metadata("s", 6)).index == 4)
        #expect(try log.write([Row(id: 3)], appMetadata: metadata("other", 7)).index == 5)
        #expect(try log.rows().count == 4)
    }

    @Test func `a replica reports it when it forgets an evicted session`() {
        let database = Database()
        var count: UInt64 = 0
        func write() {
            count += 1
            database.sequencer.remember(
                AppliedOutcome(index: count, term: 1, rowCount: 1),
                of: .init(session: "job \(count)", sequence: 0), table: "t")
        }
        func isRecognized() -> Bool {
            let sessions = database.sequencer.state.sessions
            return sessions.last(of: "job 1") != nil
                || sessions.mayRepeat(session: "job 1", sequence: 0)
        }
        for _ in 0..<2 * EvictedSessions.countMin { write() }
        #expect(isRecognized() && !database.takeHasForgottenSessions())
        for _ in 0..<DatabaseConfiguration().sessionCountMax + 1 { write() }
        #expect(!isRecognized() && database.takeHasForgottenSessions())
        write()
        #expect(!database.takeHasForgottenSessions())
    }

    @Test func `sessions whose names only look the same are two`() throws {
        let log = LoggedDatabase()
        try log.create()
        let first = try log.write([Row(id: 1)], appMetadata: metadata("caf\u{E9}", 0))
        let second = try log.write([Row(id: 2)], appMetadata: metadata("cafe\u{301}", 0))
        #expect(second.index == first.index + 1)
        #expect(try log.rows().count == 2)
    }

    @Test func `of two tables with one sequence in flight, the second is refused`() throws {
        let log = LoggedDatabase()
        let payloads = try ["t", "u"].map { table in
            try log.create(table)
            return try log.payload(
                DatabaseFixtures.batch([Row(id: 1)]), table: table, appMetadata: metadata("s", 0))
        }
        let first = try log.commit(payloads[0])
        #expect(failure(try log.apply(payloads[1])) == .failedPrecondition)
        #expect(try log.commit(payloads[0]) == first)
    }

    @Test func `a refusal is remembered too`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        try log.write([Row(id: 1)])
        let payload = try log.payload(
            DatabaseFixtures.batch([Row(id: 1)]),
            appMetadata: metadata("s", 1, operation: "insert"))
        #expect(failure(try log.apply(payload)) == .alreadyExists)
        let delete = #"{"operation": "delete"}"#
        try log.write([Row(id: 1)], appMetadata: delete)
        #expect(failure(try log.apply(payload)) == .alreadyExists)
        #expect(try log.rows().isEmpty)
    }

    @Test func `a refused write can be sent again, and then takes effect once`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        try log.write([Row(id: 1)], appMetadata: metadata("s", 1))
        func insert() throws -> ByteBuffer {
            try log.payload(
                DatabaseFixtures.batch([Row(id: 1)]),
                appMetadata: metadata("s", 2, operation: "insert"))
        }
        #expect(failure(try log.apply(try insert())) == .alreadyExists)
        #expect(log.database.lastWrite(ofSession: "s")?.sequence == 1)
        #expect(failure(try log.apply(try insert())) == .alreadyExists)
        try log.write([Row(id: 1)], appMetadata: #"{"operation": "delete"}"#)
        let again = try insert()
        let receipt = try log.commit(again)
        #expect(log.database.lastWrite(ofSession: "s")?.sequence == 2)
        #expect(try log.commit(again) == receipt)
        #expect(try log.commit(try insert()) == receipt)
        #expect(try log.rows().count == 1)
    }

    @Test func `a sequence that is too old to be remembered is refused`() throws {
        var configuration = DatabaseConfiguration()
        configuration.sessionOutcomeCountMin = 4
        let log = LoggedDatabase(configuration: configuration)
        try log.create()
        for sequence in 1...20 {
            try log.write([Row(id: 1)], appMetadata: metadata("s", sequence))
        }
        for sequence in 17...20 {
            try log.write([Row(id: 1)], appMetadata: metadata("s", sequence))
        }
        #expect(try log.rows().count == 20)
        let payload = try log.payload(
            DatabaseFixtures.batch([Row(id: 1)]), appMetadata: metadata("s", 1))
        #expect(failure(try log.apply(payload)) == .failedPrecondition)
        #expect(try log.rows().count == 20)
    }

    @Test func `the sessions that are unused for longest are forgotten`() throws {
        var configuration = DatabaseConfiguration()
        configuration.sessionCountMax = 8
        let log = LoggedDatabase(configuration: configuration)
        try log.create()
        for session in 0..<8 {
            try log.write([Row(id: 1)], appMetadata: metadata("s\(session)", 1))
        }
        let inFlight = try log.payload(
            DatabaseFixtures.batch([Row(id: 1)]), appMetadata: metadata("s1", 1))
        // A new write by the oldest keeps it; the ninth session pushes out the second and third.
        try log.write([Row(id: 1)], appMetadata: metadata("s0", 2))
        try log.write([Row(id: 1)], appMetadata: metadata("s8", 1))
        let count = try log.rows().count
        for session in ["s0", "s3", "s8"] {
            try log.write([Row(id: 1)], appMetadata: metadata(session, 1))
        }
        #expect(throws: DatabaseError.self) {
            try log.write([Row(id: 1)], appMetadata: metadata("s1", 1))
        }
        #expect(try log.rows().count == count)
        // Every release applies a retry that has reached the log, so it can only be reported.
        #expect(failure(try log.apply(inFlight)) == .failedPrecondition)
        #expect(try log.rows().count == count + 1)
    }

    @Test func `the outcomes of all sessions together are bounded`() throws {
        var configuration = DatabaseConfiguration()
        configuration.outcomeCountMax = 100
        let log = LoggedDatabase(configuration: configuration)
        try log.create()
        for number in 0..<500 {
            try log.write([Row(id: 1)], appMetadata: metadata("s\(number % 50)", number))
        }
        #expect(try log.rows().count == 500)
        let chunks = try SnapshotChunks(of: log.database).chunks
        // A remembered outcome takes 32 bytes of a snapshot.
        let sessionsByteCount = chunks.filter { $0.getInteger(at: 0, as: UInt8.self) == 4 }
            .reduce(0) { $0 + $1.readableBytes }
        #expect(sessionsByteCount < 100 * 32 + 50 * 40)
    }
}
