import MarbleArrow
import MarbleCluster
import MarbleRaft
import NIOCore
import Testing

@testable import MarbleDB

/// Columns that have nothing but nulls at first.
@Suite struct AlterTableTests {
    private func schema(_ note: ArrowType, _ tags: ArrowType) -> ArrowSchema {
        ArrowSchema(
            [ArrowField("id", .int64), ArrowField("note", note), ArrowField("tags", tags)],
            metadata: ["marble.primary_key": "id"])
    }

    private func batch(_ schema: ArrowSchema, _ rows: [[ArrowValue]]) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: schema)
        for row in rows {
            for (column, value) in zip(builder.columns, row) { column.append(value) }
        }
        return builder.finish()
    }

    /// What a stream's first batch does.
    private func write(_ batch: ArrowRecordBatch, to log: LoggedDatabase) throws {
        let writer = try log.database.commands.openWriter(
            table: "t", schemaMessage: DatabaseFixtures.schemaMessage(batch.schema),
            canAlter: true)
        if let preparation = writer.preparation { try log.commit(preparation.command) }
        try log.commit(try log.payload(batch))
    }

    private func rows(_ database: Database) throws -> [[ArrowValue]] {
        let scan = try database.scan(ScanRequest(table: "t"))
        var rows: [[ArrowValue]] = []
        while let batch = try scan.next() {
            #expect(batch.columns.map(\.type) == scan.schema.fields.map(\.type))
            for row in 0..<batch.rowCount { rows.append(batch.columns.map { $0.value(at: row) }) }
        }
        return rows
    }

    private static let untyped: [[ArrowValue]] = [
        [.int(1), .null, .list([])], [.int(2), .null, .null], [.int(3), .null, .list([.null])],
    ]

    @Test func `a column without values takes its type from the first stream that has one`() throws
    {
        let log = LoggedDatabase()
        let before = batch(schema(.null, .list(of: .null)), Self.untyped)
        try write(before, to: log)
        // This batch is on its way while the columns get their types.
        let late = try log.payload(batch(before.schema, [[.int(4), .null, .null]]))
        let typed: [ArrowValue] = [.int(2), .text("late"), .list([.int(7)])]
        try write(batch(schema(.utf8, .largeList(of: .int8)), [typed]), to: log)
        try log.commit(late)
        let table = try log.database.table(named: "t")
        #expect(table.schema.fields.map(\.type) == [.int64, .utf8, .list(of: .int8)])
        #expect(table.id == 1)
        let expected = [Self.untyped[0], typed, Self.untyped[2], [.int(4), .null, .null]]
        #expect(try rows(log.database) == expected)

        let restored = Database()
        try restored.restore(
            from: SnapshotChunks(of: log.database), index: log.database.lastApplied)
        #expect(restored.stateHash() == log.database.stateHash())
        #expect(try rows(restored) == expected)
        // Also a node that begins with the snapshot understands what was on its way.
        let entry = RaftEntry(
            index: log.database.lastApplied + 1, term: 1, kind: .command, payload: late)
        _ = restored.apply([entry])
        _ = log.database.apply([entry])
        #expect(restored.stateHash() == log.database.stateHash())
        #expect(try rows(restored) == expected)
    }

    @Test func `of two streams that have types for a column the first one counts`() throws {
        let log = LoggedDatabase()
        try write(batch(schema(.null, .null), [[.int(1), .null, .null]]), to: log)
        let commands = try [ArrowType.int64, .utf8].map { type in
            try #require(
                log.database.commands.openWriter(
                    table: "t",
                    schemaMessage: DatabaseFixtures.schemaMessage(schema(type, .null)),
                    canAlter: true
                ).preparation
            ).command
        }
        for command in commands { try log.commit(command) }
        #expect(try log.database.table(named: "t").schema.fields[1].type == .int64)
        try write(batch(schema(.null, .utf8), [[.int(2), .null, .text("x")]]), to: log)
        #expect(
            try rows(log.database) == [[.int(1), .null, .null], [.int(2), .null, .text("x")]])
    }

    @Test func `while a node doesn't know the command, values are refused with the reason`() throws
    {
        let log = LoggedDatabase()
        try write(batch(schema(.null, .null), [[.int(1), .null, .null]]), to: log)
        func payload(_ note: ArrowValue) throws -> ByteBuffer? {
            let batch = batch(schema(.utf8, .null), [[.int(2), note, .null]])
            let writer = try log.database.commands.openWriter(
                table: "t", schemaMessage: DatabaseFixtures.schemaMessage(batch.schema),
                canAlter: false)
            #expect(writer.preparation == nil)
            let message = DatabaseFixtures.message(batch)
            return try writer.encode(
                dataHeader: message.header, dataBody: message.body, appMetadata: ByteBuffer())
        }
        try log.commit(try #require(try payload(.null)))
        #expect(try rows(log.database).count == 2)
        let error = #expect(throws: DatabaseError.self) { _ = try payload(.text("x")) }
        #expect(error?.message.contains("\"note\"") == true)
        #expect(error?.message.contains("once all nodes run this version") == true)
    }

    @Test func `a type whose nulls would fill the memory is refused, and changes nothing`() throws {
        let log = LoggedDatabase()
        try write(batch(schema(.null, .null), [[.int(1), .null, .null]]), to: log)
        let huge = schema(.fixedSizeList(of: .int64, size: Int(Int32.max)), .null)
        let preparation = try log.database.commands.openWriter(
            table: "t", schemaMessage: DatabaseFixtures.schemaMessage(huge), canAlter: true
        ).preparation
        let command = try #require(preparation).command
        let error = #expect(throws: DatabaseError.self) { try log.commit(command) }
        #expect(error?.code == .resourceExhausted)
        #expect(try log.database.table(named: "t").schema.fields[1].type == .null)
    }

    @Test func `a command that changes other columns is refused`() throws {
        let log = LoggedDatabase()
        try write(batch(schema(.null, .int8), [[.int(1), .null, .null]]), to: log)
        for other in [schema(.utf8, .int16), schema(.null, .int8), ArrowSchema([])] {
            let command = CommandEncoder.alterTable(
                id: 1, schemaMessage: DatabaseFixtures.schemaMessage(other))
            #expect(throws: DatabaseError.self) { try log.commit(command) }
        }
    }
}
