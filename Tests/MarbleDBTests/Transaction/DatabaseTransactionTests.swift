import MarbleArrow
import MarbleRaft
import NIOCore
import Testing

@testable import MarbleDB

/// Writes to several tables that take effect together, or not at all.
@Suite struct DatabaseTransactionTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()

    private func write(
        _ rows: [Row], _ operation: RowOperation = .upsert, to table: String = "t"
    ) -> TableWrite {
        let batch = DatabaseFixtures.batch(rows)
        return TableWrite(
            table: table, operation: operation,
            rows: operation == .delete ? batch.select([1]) : batch)
    }

    private func commit(_ transaction: DatabaseTransaction) throws {
        let commit = try transaction.commit()
        try log.database.checkApplied(against: commit.reads)
        guard case .one(let command) = try log.database.commands.entries(for: commit, streamID: 1)
        else {
            return #expect(Bool(false))
        }
        try log.commit(command)
    }

    @Test func `a commit is refused if the sum of its parked rows overflows`() throws {
        try log.create("t")
        var commit = Commit(reads: ReadSet(index: 0), writes: [])
        let id = try log.database.catalog.find("t").writeID
        let write = try #require(ParkedWrite(numbers: [id, 0, 1 << 31 - 1, 1, 1, 1, 0, 1, 1]))
        commit.parked = [write, write, write]
        let error = #expect(throws: DatabaseError.self) {
            try log.database.commands.entries(for: commit, streamID: 1)
        }
        #expect(error?.code == .resourceExhausted)
    }

    @Test func `a stream does not create the staging table of a commit`() throws {
        let schema = ByteBuffer(bytes: ArrowIPC.encodeSchema(DatabaseFixtures.batch([]).schema))
        let name = StagingTable.name(node: 1, run: 2, number: 3)
        let error = #expect(throws: DatabaseError.self) {
            try log.database.commands.openWriter(table: name, schemaMessage: schema, canAlter: true)
        }
        #expect(error?.code == .notFound)
    }

    private func rows(_ state: DatabaseState, _ table: String = "t") throws -> [Int64: Row] {
        var rows: [Int64: Row] = [:]
        let scan = try log.database.reader.scan(ScanRequest(table: table), of: state)
        while let batch = try scan.next() {
            for row in DatabaseFixtures.rows(batch) {
                #expect(rows.updateValue(row, forKey: row.id) == nil, "\(row.id) is there twice")
            }
        }
        return rows
    }

    private func contents(_ table: String = "t") throws -> [Int64: Row] {
        try rows(log.database.reader.state(of: [table]), table)
    }

    @Test func `a transaction sees its changes, and others see them once it is committed`() throws {
        try log.create(primaryKey: ["id"])
        try log.create("u")
        try log.write([Row(id: 1, price: 1), Row(id: 2, price: 2)])
        var transaction = try DatabaseTransaction(log.database)
        #expect(try transaction.write(write([Row(id: 2, price: 20)])) == 1)
        #expect(try transaction.write(write([Row(id: 1)], .delete)) == 1)
        #expect(try transaction.write(write([Row(id: 7)], to: "u")) == 1)
        #expect(try rows(transaction.state) == [2: Row(id: 2, price: 20)])
        #expect(try rows(transaction.state, "u") == [7: Row(id: 7)])
        #expect(try contents().count == 2)
        try commit(transaction)
        #expect(try contents() == [2: Row(id: 2, price: 20)])
        #expect(try contents("u") == [7: Row(id: 7)])
    }

    @Test(arguments: [RowOperation.insert, .upsert])
    func `the leader validates a commit's rows again only if they come from another node`(
        operation: RowOperation
    ) throws {
        func command(_ commit: Commit) throws -> ByteBuffer? {
            let commands = try log.database.commands.entries(for: commit, streamID: 1)
            return if case .one(let command) = commands { command } else { nil }
        }
        try log.create(primaryKey: ["id"])
        var transaction = try DatabaseTransaction(log.database)
        _ = try transaction.write(write([Row(id: 1), Row(id: 2, price: 2)], operation))
        var own: Commit = try transaction.commit()
        let expected: ByteBuffer = try #require(try command(Commit(decoding: own.encoded())))
        #expect(try command(own) == expected)

        // Only a validation notices the null key.
        var builder = ArrowRecordBatchBuilder(schema: DatabaseFixtures.schema)
        for column in builder.columns { column.appendNull() }
        own.writes[0].rows = builder.finish()
        #expect(try command(own) != nil)
        let received: Commit = try Commit(decoding: own.encoded())
        let error = #expect(throws: DatabaseError.self) { try command(received) }
        #expect(error?.reason == .notNullViolation)
    }

    @Test func `a commit is refused whole if a row that it changes has changed`() throws {
        try log.create(primaryKey: ["id"])
        try log.create("u")
        try log.write([Row(id: 1)])
        var transaction = try DatabaseTransaction(log.database)
        _ = try transaction.write(write([Row(id: 5)], to: "u"))
        _ = try transaction.write(write([Row(id: 1, price: 3)]))
        try log.write([Row(id: 1, price: 4)])
        let error = #expect(throws: DatabaseError.self) { try commit(transaction) }
        #expect(error?.isConflict == true)
        #expect(try contents("u").isEmpty)
    }

    @Test func `a transaction empties a table without a key and fills it again`() throws {
        try log.create()
        try log.write([Row(id: 1), Row(id: 2)])
        var transaction = try DatabaseTransaction(log.database)
        _ = try transaction.write(write([Row(id: 3)]))
        #expect(try transaction.state.outline(of: "t").rowCount == 3)
        try transaction.empty("t")
        #expect(try transaction.state.outline(of: "t").rowCount == 0)
        _ = try transaction.write(write([Row(id: 4)]))
        #expect(try Set(contents().keys) == [1, 2])
        guard
            case .one(let command) = try log.database.commands.entries(
                for: transaction.commit(), streamID: 1)
        else { return #expect(Bool(false)) }
        // The release before this one must stop at the entry.
        #expect(Database.isIncompatible(command) && Database.isExtended(command))
        try log.commit(command)
        #expect(try Set(contents().keys) == [4])
    }

    @Test func `a published table replaces the old one and counts as changed`() throws {
        let staged = StagingTable.name("00000000-0000-4000-8000-000000000000")
        try log.create(primaryKey: ["id"])
        try log.write([Row(id: 1)])
        try log.create(staged)
        #expect(log.database.tables.map(\.name) == ["t"])
        func publish(replacing: Bool) throws {
            try log.commit(
                log.database.commands.publishTableCommand(
                    .init(stagingTable: staged, name: "t", isReplacing: replacing)))
        }
        let error = #expect(throws: DatabaseError.self) { try publish(replacing: false) }
        #expect(error?.code == .alreadyExists)
        try publish(replacing: true)
        #expect(log.database.catalog.tablesIncludingStaged.map(\.name) == ["t"])
        #expect(try contents().isEmpty)
        #expect(try log.database.table(named: "t").changedIndex == log.database.lastApplied)
    }

    @Test(arguments: [["compression": "none"], ["keep_changes": "1 day"], [:]])
    func `a rebuilt table isn't published after a change of its options or partitioning`(
        options: [String: String]
    ) throws {
        try log.create(primaryKey: ["id"])
        var reads = ReadSet(index: log.database.lastApplied)
        reads.add(settingsOf: try log.database.catalog.outline(of: "t"))
        let publication = Commit.Publication(stagingTable: "s", name: "t", isReplacing: true)
        reads = try Commit(decoding: Commit(reads: reads, publication: publication).encoded()).reads
        let validator = try ReadSetValidator(reads, log.database)
        try validator.checkApplied(after: reads.index)
        let change = try OptionChange(options.map { (name: $0.key, text: $0.value) }, table: "t")
        let command: ByteBuffer =
            options.isEmpty
            ? try log.database.commands.partitionTableCommand(name: "t", partitionBy: "id")
            : try log.database.commands.setOptionsCommand(name: "t", change).command
        #expect(validator.overlaps(WriteFootprint([command], in: log.database.catalog.current)))
        try log.commit(command)
        let error = #expect(throws: DatabaseError.self) {
            try validator.checkApplied(after: reads.index)
        }
        #expect(error?.isConflict == true)
    }

    @Test func `a damaged commit is refused or validated, and never traps`() throws {
        try log.create(primaryKey: ["id"])
        var transaction = try DatabaseTransaction(log.database)
        _ = try transaction.write(write([Row(id: 1)]))
        transaction.reads.add(
            scanOf: try transaction.state.outline(of: "t"), condition: "id > ?",
            parameters: [.number("5")])
        let bytes = try transaction.commit().encoded()
        try log.write([Row(id: 6)])
        let error = #expect(throws: DatabaseError.self) {
            try log.database.checkApplied(against: Commit(decoding: bytes).reads)
        }
        #expect(error?.isConflict == true)
        for position in 0..<bytes.readableBytes {
            #expect(throws: DatabaseError.self) {
                try Commit(decoding: bytes.getSlice(at: 0, length: position) ?? bytes)
            }
            var damaged = bytes
            damaged.setInteger(UInt8(0xFF), at: position)
            try? log.database.checkApplied(against: Commit(decoding: damaged).reads)
        }
    }

    @Test func `inserts alone don't conflict, but with keys that are there`() throws {
        for name in ["t", "u"] { try log.create(name, primaryKey: ["id"]) }
        var (first, second) = try (
            DatabaseTransaction(log.database), DatabaseTransaction(log.database)
        )
        _ = try first.write(write([Row(id: 1)], .insert))
        _ = try second.write(write([Row(id: 9)], .insert, to: "u"))
        _ = try second.write(write([Row(id: 2)], .insert))
        try commit(first)
        try commit(second)
        #expect(try Set(contents().keys) == [1, 2])
        var third = first
        _ = try third.write(write([Row(id: 10)], to: "u"))
        let error = #expect(throws: DatabaseError.self) { try commit(third) }
        #expect(error?.code == .alreadyExists)
        #expect(try Set(contents("u").keys) == [9])
    }

    @Test func `a command can't hide a write that isn't plain`() throws {
        try log.create(primaryKey: ["id"])
        let inner = try log.database.commands.transactionCommand(
            [write([Row(id: 1)])], unchangedSince: nil, tables: [])
        let outer = CommandEncoder.transaction([inner], rowCount: 1, condition: nil)
        let error = #expect(throws: DatabaseError.self) { try CommandDecoder.decode(outer) }
        #expect(error?.message.contains("not a plain write") == true)
        #expect(throws: DatabaseError.self) { try log.commit(outer) }
        // Any byte may be damaged.
        for position in 0..<inner.readableBytes {
            var damaged = inner
            damaged.setInteger(UInt8(0xFF), at: position)
            _ = try? CommandDecoder.decode(damaged)
            _ = try? CommandDecoder.decode(inner.getSlice(at: 0, length: position) ?? inner)
        }
    }

    /// Random changes of a table that has rows in files and in memory, against a dictionary.
    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `whatever a transaction does, it comes to the same for all`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        for _ in 0..<5 {
            for _ in 0..<Int.random(in: 0...5, using: &random) {
                let rows = (0..<Int.random(in: 1...40, using: &random)).map { _ in
                    Row(
                        id: .random(in: 0..<60, using: &random),
                        price: .random(in: 0..<1, using: &random))
                }
                try log.write(rows)
                for row in rows { model[row.id] = row }
            }
            var transaction = try DatabaseTransaction(log.database)
            for _ in 0..<Int.random(in: 1...8, using: &random) {
                let rows = (0..<Int.random(in: 1...10, using: &random)).map { _ in
                    Row(
                        id: .random(in: 0..<60, using: &random),
                        price: .random(in: 0..<1, using: &random))
                }
                switch Int.random(in: 0..<3, using: &random) {
                case 0:
                    let count = try transaction.write(write(rows, .delete))
                    #expect(count == Set(rows.map(\.id)).filter { model[$0] != nil }.count)
                    for row in rows { model[row.id] = nil }
                case 1:
                    let isNew =
                        Set(rows.map(\.id)).count == rows.count
                        && rows.allSatisfy { model[$0.id] == nil }
                    let count = try? transaction.write(write(rows, .insert))
                    #expect((count != nil) == isNew)
                    if isNew { for row in rows { model[row.id] = row } }
                default:
                    _ = try transaction.write(write(rows))
                    for row in rows { model[row.id] = row }
                }
                #expect(try self.rows(transaction.state) == model)
            }
            try commit(transaction)
            #expect(try contents() == model)
        }
    }
}

/// Another name or other columns for a table.
@Suite struct TableRedefinitionTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()

    private func batches(_ table: String = "t") throws -> ArrowRecordBatch {
        let scan = try log.database.scan(ScanRequest(table: table))
        var batches: [ArrowRecordBatch] = []
        while let batch = try scan.next() { batches.append(batch) }
        return batches.isEmpty ? .empty(scan.schema) : try .concatenate(batches)
    }

    private func redefine(
        _ schema: ArrowSchema, renamed: [String: String] = [:], defaults: ArrowRecordBatch? = nil
    ) throws {
        try log.commit(
            log.database.commands.redefineTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), renamed: renamed,
                defaults: defaults))
    }

    @Test func `a renamed table keeps its rows and takes writes of open streams`() throws {
        try log.create(primaryKey: ["id"])
        let payload = try log.payload(DatabaseFixtures.batch([Row(id: 2)]))
        try log.write([Row(id: 1)])
        try log.commit(log.database.commands.renameTableCommand(name: "t", to: "other"))
        try log.commit(payload)
        #expect(try batches("other").rowCount == 2)
        #expect(throws: DatabaseError.self) { try batches() }
        try log.create("t")
        let error = #expect(throws: DatabaseError.self) {
            try log.commit(log.database.commands.renameTableCommand(name: "other", to: "t"))
        }
        #expect(error?.code == .alreadyExists)
    }

    @Test func `columns are added with a default, dropped, renamed and widened`() throws {
        try log.create(primaryKey: ["id"])
        try log.write([Row(id: 1, price: 2), Row(id: 3)])
        var builder = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("kind", .utf8)]))
        builder.columns[0].append("new")
        let schema = ArrowSchema([
            ArrowField("key", .int64), ArrowField("price", .float64), ArrowField("kind", .utf8),
            ArrowField("note", .utf8),
        ])
        try redefine(schema, renamed: ["key": "id"], defaults: builder.finish())
        let rows = try batches()
        #expect(rows.schema.fields.map(\.name) == ["key", "price", "kind", "note"])
        #expect(rows.columns[0].value(at: 0) == .int(1))
        #expect(rows.columns[1].value(at: 1) == .null)
        #expect(rows.columns[2].value(at: 1) == .text("new"))
        #expect(rows.columns[3].nullCount == 2)
        #expect(try log.database.table(named: "t").primaryKey == ["key"])
    }

    @Test func `a column of the key stays, and the table as it is if its values don't fit`() throws
    {
        try log.create(primaryKey: ["id"])
        try log.write([Row(region: "text", id: 1)])
        let dropped = ArrowSchema([ArrowField("region", .utf8)])
        #expect(throws: DatabaseError.self) { try redefine(dropped) }
        let misfit = ArrowSchema([ArrowField("id", .int64), ArrowField("region", .int64)])
        #expect(throws: DatabaseError.self) { try redefine(misfit) }
        #expect(try batches().columns.count == 4)
    }
}
