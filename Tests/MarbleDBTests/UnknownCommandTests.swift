import MarbleArrow
import MarbleEnvironment
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct UnknownCommandTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()
    private let upsert: ByteBuffer

    init() throws {
        try log.create(primaryKey: ["id"])
        upsert = try log.payload(DatabaseFixtures.batch([Row(id: 1)]))
    }

    private func entry(_ index: UInt64, _ payload: ByteBuffer) -> RaftEntry {
        RaftEntry(index: index, term: 1, kind: .command, payload: payload)
    }

    private func create(_ metadata: ArrowMetadata) throws -> ByteBuffer {
        let schema = ArrowSchema(DatabaseFixtures.schema.fields, metadata: metadata)
        return try log.database.createTableCommand(
            name: "u", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: ["id"])
    }

    private func set(_ name: String, _ value: String) throws -> ByteBuffer {
        CommandEncoder.setOptions(id: 1, try OptionChange([(name, value)], table: "t"))
    }

    private func unknownCommands() throws -> [String: ByteBuffer] {
        let transaction = CommandEncoder.transaction([upsert], rowCount: 1, condition: nil)
        let refused = Verdict.refused(DatabaseError(.notFound, "gone")).attached(to: upsert)
        let time = CommitTime(microseconds: 1)
        let index = OptionChange(IndexChange(.addIndex, TableIndex(name: "i", columns: ["id"])))
        var commands: [String: ByteBuffer] = [:]
        commands["empty"] = ByteBuffer()
        commands["version"] = upsert.with(4, at: 0)
        commands["operation"] = upsert.with(200, at: 1)
        commands["layout"] = upsert.with(32, at: 2)
        commands["part"] = upsert.with(1, at: 3)
        commands["Arrow version of rows"] = try upsert.withLaterArrowVersion()
        commands["Arrow version of a schema"] = try create([:]).withLaterArrowVersion()
        commands["flag"] = try create([:]).with(2, at: 2)
        commands["reserved field"] = CommandEncoder.dropTable(name: "t").with(1, at: 16)
        commands["trailing field"] = CommandEncoder.truncateTable(id: 1).appending([1])
        commands["pin"] = CommandEncoder.pin(PinCommand(duration: .seconds(1))).with(3, at: 2)
        commands["object"] = CommandEncoder.changeObject(.renameView("a", to: "b")).with(9, at: 16)
        commands["flag of a materialized view"] = CommandEncoder.changeObject(
            .define(CatalogObject(kind: .view, name: "v"), isReplacing: false),
            positionLimits: .perSchema)
        commands["transaction flag"] = transaction.with(4, at: 2)
        commands["transaction end"] = transaction.appending([1])
        commands["nested write"] = CommandEncoder.transaction(
            [upsert, upsert.with(32, at: 2)], rowCount: 2, condition: nil)
        commands["time flag"] = CommandEncoder.timed(upsert, at: time).with(4, at: 2)
        commands["verdict code"] = refused.with(99, at: 33)
        commands["verdict reason"] = refused.with(99, at: 36)
        commands["option"] = try set("compression", "none").replacing("compression", "compaction_")
        commands["option value"] = try set("compression", "brotli")
        commands["option member"] = try set("indexes", #"[{"columns": ["id"], "where": "id > 0"}]"#)
        commands["index member"] = try CommandEncoder.setOptions(id: 1, index).replacing(
            "columns", "include")
        commands["new table's option"] = try create(["marble.compression": "none"]).replacing(
            "none", "best")
        for (name, command) in commands {
            commands["wrapped \(name)"] = CommandEncoder.timed(
                Verdict.accepted(rowCount: 0).attached(to: command), at: time)
        }
        return commands
    }

    @Test func `a replica stops before whatever it doesn't know`() throws {
        let later = try log.payload(DatabaseFixtures.batch([Row(id: 2)]))
        for (name, command) in try unknownCommands() {
            #expect(Database.flaw(of: command) != nil, "\(name)")
            let replica = Database()
            let entries = log.entries + [entry(2, upsert), entry(3, command), entry(4, later)]
            #expect(replica.apply(entries).count == 4)
            _ = replica.apply([entry(5, later)])
            let message = (replica.failure as? RaftError)?.message ?? ""
            #expect(message.hasPrefix("log entry 3 "), "\(name)")
            #expect(replica.lastApplied == 2, "\(name)")
            #expect(try LoggedDatabase.rows(replica) == [Row(id: 1)], "\(name)")
            #expect(throws: RaftError.self, "\(name)") { try replica.snapshot() }
        }
    }

    @Test func `the replay of an archive stops there too`() throws {
        for (name, command) in try unknownCommands() {
            let replay = try LogReplay(
                from: SnapshotChunks(of: log.database), index: 1, tables: "tables",
                VirtualFileSystem())
            defer { replay.close() }
            #expect(throws: LogReplay.Failure.unknownCommand, "\(name)") {
                try replay.apply(entry(2, command))
            }
        }
    }

    @Test func `a change stream doesn't skip an unknown entry`() throws {
        try log.commit(upsert)
        for (payload, isStopped) in [(upsert, false), (upsert.with(200, at: 1), true)] {
            var changes = try #require(
                LoggedChanges(
                    ofTable: 1, after: 1, through: 2, log.database.changeFeed.effectiveEntries,
                    catalog: log.database.catalog))
            _ = changes.window(of: [entry(2, payload)])
            #expect(changes.isStopped == isStopped)
        }
    }

    @Test func `what every release rejects doesn't stop a replica`() throws {
        var truncated = upsert
        truncated.moveWriterIndex(
            to: try CommandDecoder.prefix(of: ArrowBuffer(Array(upsert.readableBytesView))).body
                .lowerBound)
        let schema = DatabaseFixtures.schemaMessage(DatabaseFixtures.schema)
        let rejected = [
            truncated, upsert.with(99, at: 8),
            CommandEncoder.alterTable(id: 1, schemaMessage: ByteBuffer(bytes: [1, 2, 3])),
            CommandEncoder.redefineTable(
                id: 1, try TableDefinition(name: "t", schemaMessage: schema, primaryKey: ["id"]),
                sources: [0, 1, 2, 3], defaults: ByteBuffer(bytes: [1, 2, 3])),
            try set("indexes", #"[{"columns": ["dropped"]}]"#),
        ]
        for command in rejected {
            #expect(throws: DatabaseError.self) { try log.commit(command) }
        }
        // Releases store metadata that is not one of their options.
        try log.commit(
            create(["marble.compression": "none", "sample.color": "red"]).replacing(
                "sample", "marble"))
        #expect(log.database.failure == nil)
    }

    @Test func `a row hash and a narrow journal need a strict reader`() throws {
        let time = CommitTime(microseconds: 1)
        #expect(!CommandTraits.needsStrictReader(CommandEncoder.timed(upsert, at: time)))
        #expect(
            CommandTraits.needsStrictReader(
                CommandEncoder.timed(upsert, at: time, mayOmitColumns: true)))
        let schema = RowHashRecord.requesting(RowHash(columns: [1]), in: DatabaseFixtures.schema)
        let creation = try log.database.createTableCommand(
            name: StagingTable.name(node: 1, run: 1, number: 1),
            schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: [])
        #expect(CommandTraits.needsStrictReader(creation))
    }

    /// Version 0.3.0 skips what it doesn't know in entries of kinds 1 to 6. Before you extend a list here, give the addition a
    /// feature bit, for which leaders wait, and a new entry kind, at which a downgraded node stops.
    @Test func `the log has nothing that the last lenient release would skip`() throws {
        let bytes = Array(UInt8.min...UInt8.max)
        let operations = bytes.compactMap(CommandOperation.init(rawValue:)).filter {
            $0.traits.entry != .strict
        }
        let numbers: [[UInt8]] = [Array(1...25), Array(27...32), [36]]
        #expect(operations.map(\.rawValue) == Array(numbers.joined()))
        // A command with one of the subtracted fields is a strict entry. The body of a creation is its row hash.
        let fields: [UInt16] = operations.filter { !$0.isWrite }.map {
            $0.traits.fields.subtracting($0 == .defineObject ? .limitsPerSchema : [])
                .subtracting($0.traits.footprint == .creation ? .body : []).subtracting(
                    $0 == .timed ? [.opensTail, .omitsColumns] : []
                ).subtracting(
                    $0 == .pin ? [] : .followed
                ).rawValue
        }
        let released: [UInt16] = [
            0x6001, 0x2000, 0x4100, 0x03FF, 0x0100, 0x0100, 0x0300, 0x9403, 0xE100, 0x0100, 0x2101,
            0x6301, 0xC000, 0x0300, 0x0300, 0x4700, 0x8100, 0x6301, 0x0300, 0x8100, 0x8200, 0x0300,
            0xE100, 0x4100, 0xA201, 0x2201, 0xA200, 0x6301,
        ]
        #expect(fields == released)
        let layouts = bytes.filter { Database.flaw(of: upsert.with($0, at: 2)) == nil }
        #expect(layouts == [0, 1, 2, 128, 129, 130])
        #expect(bytes.compactMap(PinPurpose.init(rawValue:)).count == 3)
        #expect(
            bytes.compactMap(CatalogObject.Kind.init(rawValue:)).count {
                ![.materializedView, .sequence, .foreignKey, .connector].contains($0)
            }
                == 4)
        #expect(
            TableOptions.Name.allCases.count { $0 != .versionColumn && !$0.isOfWatermark } == 10)
        #expect(IndexChange.Kind.allCases.count { $0 != .dropConstraint } == 4)
        let kinds = bytes.filter {
            RaftEntry(index: 1, term: 1, kindCode: $0, payload: upsert) != nil
        }
        #expect(kinds == [0, 1, 2, 3, 4, 5, 6, 7])
    }

    @Test func `later commands and options are marked, also inside envelopes`() throws {
        let header = CommitHeader(positions: [PositionChange(name: "p", expected: nil, value: "1")])
        let view: MaterializedView = MaterializedView(id: "id", name: "v", stagingTable: "s")
        let commands: [(ByteBuffer, isLater: Bool)] = [
            (upsert, false), (try set("compression", "none"), false),
            (try set("version_column", "v"), true),
            (CommandEncoder.changeObject(.drop(.sequence, name: "s", isCascading: false)), true),
            (CommandEncoder.changeObject(.drop(.foreignKey, name: "k", isCascading: false)), true),
            (
                CommandEncoder.setOptions(
                    id: 1,
                    OptionChange(IndexChange(.dropConstraint, TableIndex(name: "c", columns: [])))),
                true
            ),
            (
                CommandEncoder.transaction([upsert], rowCount: 1, condition: nil, header: header),
                true
            ),
            (CommandEncoder.prepareCommit([]), true),
            (CommandEncoder.changeObject(.drop(.view, name: "v", isCascading: false)), false),
            (CommandEncoder.changeObject(view.creation), true),
            (CommandEncoder.changeObject(view.removal), true),
            (
                CommandEncoder.publishTable(
                    .init(tableID: 1, name: "t", isReplacing: true, isFollowed: true)), true
            ),
        ]
        for (command, isLater) in commands {
            let wrapped = CommandEncoder.timed(
                Verdict.accepted(rowCount: 0).attached(to: command), at: CommitTime(microseconds: 1)
            )
            #expect([command, wrapped].map(Database.needsStrictReader) == [isLater, isLater])
        }
        let time = CommitTime(microseconds: 1)
        #expect(
            Database.needsStrictReader(CommandEncoder.timed(upsert, at: time, mayOpenTail: true)))
    }
}

extension ByteBuffer {
    fileprivate func with(_ byte: UInt8, at offset: Int) -> ByteBuffer {
        var changed = self
        changed.setInteger(byte, at: offset)
        return changed
    }

    fileprivate func appending(_ bytes: [UInt8]) -> ByteBuffer {
        ByteBuffer(bytes: Array(readableBytesView) + bytes)
    }

    fileprivate func replacing(_ text: String, _ other: String) throws -> ByteBuffer {
        let range = readableBytesView.firstRange(of: Array(text.utf8))
        var changed = self
        changed.setString(other, at: try #require(range).lowerBound)
        return changed
    }

    /// Changes the first field of the header's FlatBuffers table.
    fileprivate func withLaterArrowVersion() throws -> ByteBuffer {
        func offset(at position: Int) -> Int {
            Int(getInteger(at: position, endianness: .little, as: Int16.self) ?? 0)
        }
        let start = try CommandDecoder.prefix(of: ArrowBuffer(Array(readableBytesView))).header
            .lowerBound
        let table = start + offset(at: start)
        return with(9, at: table + offset(at: table - offset(at: table) + 4))
    }
}
