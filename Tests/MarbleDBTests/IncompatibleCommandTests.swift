import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB

/// Releases that don't know a command would refuse it and go on: they have to refuse the log instead.
@Suite struct IncompatibleCommandTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()
    private let rows = DatabaseFixtures.batch([Row(id: 1)])

    private func isMarked(_ payload: ByteBuffer) -> Bool {
        // A command may begin anywhere in its buffer.
        var larger = ByteBuffer(bytes: [9, 9, 9])
        larger.writeImmutableBuffer(payload)
        larger.moveReaderIndex(forwardBy: 3)
        return Database.isIncompatible(larger)
    }

    @Test func `what the release before knows isn't marked`() throws {
        try log.create(primaryKey: ["id"])
        for options in ["", #"{"operation": "insert", "session": "s", "sequence": 1}"#] {
            #expect(try !isMarked(log.payload(rows, appMetadata: options)))
        }
        #expect(try !isMarked(log.database.dropTableCommand(name: "t")))
        #expect(!isMarked(ByteBuffer()))
        for entry in log.entries { #expect(!isMarked(entry.payload)) }
    }

    @Test func `what came later is marked`() throws {
        try log.create(primaryKey: ["id"])
        #expect(try isMarked(log.payload(rows, appMetadata: #"{"unchanged_since": 1}"#)))
        #expect(try isMarked(log.database.commands.truncateTableCommand(name: "t")))
        #expect(try isMarked(log.database.commands.renameTableCommand(name: "t", to: "u")))
        let write = TableWrite(table: "t", operation: .upsert, rows: rows)
        #expect(
            try isMarked(
                log.database.commands.transactionCommand([write], unchangedSince: nil, tables: [])))
    }
}
