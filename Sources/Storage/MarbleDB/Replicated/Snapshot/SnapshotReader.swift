import MarbleArrow
import MarbleArrowNIO
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

/// Rebuilds a state from a snapshot's chunks. Whatever they are, it ends with a state or an error.
struct SnapshotReader {
    let configuration: DatabaseConfiguration
    let storeConfiguration: StoreConfiguration
    /// nil if all tables stay in memory.
    let files: DatabaseFiles?
    /// The node that reads; it ignores the shards in the snapshot of another one.
    let nodeID: RaftNodeID
    /// The shards that it ignores in its own snapshot too.
    var skippedShards: ShardSet = []
    /// These files were not copied from a backup. They count as lost.
    var omittedFiles: Set<String> = []
    /// The last command in the snapshot.
    private(set) var capturedIndex: RaftIndex = 0
    private(set) var layout: ShardLayout?
    private(set) var memtableScale: MemtableScale = .one
    private(set) var catalog = Catalog()
    private(set) var sessions: SessionTable
    private(set) var refusedStreams = RefusedStreams()
    private(set) var stagedBatch: StagedBatch?
    /// The lost files that can't be opened, with the tables that lack their rows.
    private(set) var losses: [(table: Table, file: RaftStateFile)] = []

    /// The files that needn't open. There are none for the shards that a node fetches.
    private var lostFiles: Set<String> = []
    private var hasRuns = false
    private var namedFiles: [TableFile] = []
    private var chunkCount = 0
    private var lookahead: SnapshotRecord?

    init(
        configuration: DatabaseConfiguration, storeConfiguration: StoreConfiguration,
        files: DatabaseFiles?, nodeID: RaftNodeID = 0
    ) {
        self.nodeID = nodeID
        self.configuration = configuration
        self.storeConfiguration = storeConfiguration
        self.files = files
        sessions = SessionTable(configuration)
    }

    /// - Parameter index: the log index that the snapshot is said to cover.
    mutating func read(_ source: any RaftSnapshotSource, index: RaftIndex) throws {
        lostFiles = omittedFiles.union(files?.directory.damaged.lost ?? [])
        var header = try expect(.header, in: source, or: "it doesn't begin with a header")
        let version: UInt32 = try readVersion(&header)
        hasRuns = version.isMultiple(of: SnapshotFormat.filesVersion)
        let tableCount = try header.integer(UInt32.self)
        capturedIndex = try header.integer(UInt64.self)
        let sessionCount = try header.integer(UInt64.self)
        try header.finish()
        guard capturedIndex <= index else {
            throw damaged(
                "it was captured at index \(capturedIndex), which is beyond its own index \(index)")
        }
        var rowCount: UInt64 = 0
        let isDistributed =
            (version - 1) % SnapshotFormat.streamIncrement >= SnapshotFormat.layoutIncrement
        let hasOwnShards =
            try isDistributed
            && read(layout: expect(.layout, in: source, or: "its layout is missing"))
        for _ in 0..<tableCount { rowCount += try readTable(source, index: index) }
        if isDistributed { try readShards(source, areOwn: hasOwnShards) }
        try readSessions(source, count: sessionCount)
        if (version - 1) / SnapshotFormat.targetsIncrement % 2 == 1 {
            let targets = try expect(
                .sessionTargets, in: source, or: "the tables of its sessions are missing")
            try sessions.restoreTargets(targets)
        }
        while let imports = try take(.imports, from: source) {
            try sessions.imports.restore(imports)
        }
        while let journal = try take(.journal, from: source) {
            try ChangeJournal.restore(journal, into: &catalog)
        }
        while let tail = try take(.journalTail, from: source) {
            try JournalTail.restore(tail, into: &catalog, incomplete: losses.map(\.table.id))
        }
        while let hold = try take(.hold, from: source) {
            try HoldRegistry.restore(hold, into: &catalog)
        }
        while let horizon = try take(.horizon, from: source) {
            try catalog.horizons.restore(horizon)
        }
        while let watermark = try take(.watermark, from: source) {
            try Watermark.restore(watermark, into: &catalog)
        }
        while let object = try take(.object, from: source) { try catalog.objects.restore(object) }
        while let position = try take(.position, from: source) {
            try catalog.positions.restore(position)
        }
        try readRefusedStreams(source)
        try readStagedBatch(source)
        var end = try expect(.end, in: source, or: "it has no end record")
        guard try end.integer(UInt64.self) == rowCount else {
            throw damaged("it has \(rowCount) rows, but its end record declares a different count")
        }
        try end.finish()
        guard try source.next() == nil else { throw damaged("data follows its end record") }
        files?.name(namedFiles, unopened: losses.map { $0.file }, snapshot: index)
    }

    /// Reads only the header. Throws `unimplemented` if this release can't read the snapshot's format.
    static func checkVersion(of source: any RaftSnapshotSource) throws {
        var reader = SnapshotReader(
            configuration: DatabaseConfiguration(), storeConfiguration: StoreConfiguration(),
            files: nil)
        var header = try reader.expect(.header, in: source, or: "it doesn't begin with a header")
        _ = try reader.readVersion(&header)
    }

    private func readVersion(_ header: inout SnapshotRecord) throws -> UInt32 {
        guard try header.integer(UInt64.self) == SnapshotFormat.magic else {
            throw damaged("it isn't a MarbleDB snapshot")
        }
        let version = try header.integer(UInt32.self)
        let versions =
            SnapshotFormat.version...SnapshotFormat.filesVersion
            + SnapshotFormat.layoutIncrement + SnapshotFormat.streamIncrement
            + SnapshotFormat.objectsIncrement + SnapshotFormat.positionsIncrement
            + SnapshotFormat.scaleIncrement + SnapshotFormat.importsIncrement
            + SnapshotFormat.tailsIncrement + SnapshotFormat.holdsIncrement
            + SnapshotFormat.targetsIncrement
            + SnapshotFormat.holdKindsIncrement + SnapshotFormat.rowHashIncrement
            + SnapshotFormat.watermarkIncrement
        guard versions.contains(version) else {
            throw DatabaseError(
                .unimplemented,
                "the snapshot is of format version \(version), this node reads versions "
                    + "\(versions.lowerBound) to \(versions.upperBound); upgrade this node"
            )
        }
        return version
    }

    /// The files that a snapshot names, each once.
    ///
    /// - Parameter nodeID: the files of another node's shards are left out.
    static func files(in source: any RaftSnapshotSource, for nodeID: RaftNodeID = 0) throws
        -> [RaftStateFile]
    {
        try tables(in: source, for: nodeID).flatMap(\.files)
    }

    /// The tables of a snapshot or of sections, each with the files that it names of it.
    static func tables(
        in source: any RaftSnapshotSource, for nodeID: RaftNodeID = 0
    ) throws -> [(name: String, files: [RaftStateFile])] {
        var reader = SnapshotReader(
            configuration: DatabaseConfiguration(), storeConfiguration: StoreConfiguration(),
            files: nil, nodeID: nodeID)
        var tables: [(name: String, files: [RaftStateFile])] = []
        var positions: [ExactText: Int] = [:]
        var current: Int?
        var (hasOwnShards, isIgnored) = (true, false)
        // The halves of a split shard share files.
        var named: Set<String> = []
        func select(_ name: String) {
            current = positions[name.exact] ?? tables.count
            positions[name.exact] = current
            if current == tables.count { tables.append((name, [])) }
        }
        while var record = try reader.next(source) {
            switch record.kind {
            // The records of a newer format would seem damaged.
            case .header: _ = try reader.readVersion(&record)
            case .layout: hasOwnShards = try reader.read(layout: record)
            case .table:
                // Its ID, its last change and how many rows come here.
                for _ in 0..<3 { _ = try record.integer(UInt64.self) }
                select(try record.text())
            case .shard:
                select(try record.section().table)
                isIgnored = !hasOwnShards
            case .runs where !isIgnored:
                guard let current else { throw reader.damaged("files come before their table") }
                _ = try record.changes()
                while record.byteCount > 0 {
                    tables[current].files += try record.run().parts.flatMap(\.files)
                        .filter { named.insert($0.name).inserted }
                }
            default: break
            }
        }
        return tables
    }

    /// Describes a snapshot with the shards of the node that wrote it.
    static func outline(of source: any RaftSnapshotSource) throws -> StateOutline {
        var reader = SnapshotReader(
            configuration: DatabaseConfiguration(), storeConfiguration: StoreConfiguration(),
            files: nil)
        var outline = StateOutline()
        var (partitionedCount, sectionCounts): (Int, [Int: Int]) = (0, [:])
        var shard: Int?
        while var record = try reader.next(source) {
            switch record.kind {
            case .header:
                // The magic number, the version and the number of tables.
                _ = try record.slice(16)
                outline.index = try record.integer(UInt64.self)
            case .layout where reader.layout == nil:
                _ = try reader.read(layout: record)
                outline.shardFiles = Array(repeating: [], count: reader.layout?.shardCount ?? 0)
            case .partitioning: partitionedCount += 1
            case .shard:
                let number: Int = try record.section().shard
                guard number < outline.shardCount else {
                    throw reader.damaged("a shard matches no table")
                }
                sectionCounts[number, default: 0] += 1
                shard = number
            case .runs:
                _ = try record.changes()
                var files: [RaftStateFile] = []
                while record.byteCount > 0 { files += try record.run().parts.flatMap(\.files) }
                if let shard {
                    outline.shardFiles[shard] += files
                } else {
                    outline.commonFiles += files
                }
            default: break
            }
        }
        outline.held = ShardSet(
            shards: (0..<outline.shardCount).filter { sectionCounts[$0] ?? 0 == partitionedCount })
        return outline
    }

    // MARK: Shards

    /// Returns whether the snapshot's shards are for this node.
    private mutating func read(layout record: SnapshotRecord) throws(DatabaseError) -> Bool {
        var record = record
        layout = ShardLayout(
            shardCount: try record.integer(UInt64.self), splitCount: try record.integer(UInt64.self)
        )
        let author = try record.integer(UInt64.self)
        if record.byteCount > 0 {
            guard let scale = MemtableScale(numerator: try record.integer(UInt64.self)) else {
                throw damaged("its memtable scale is invalid")
            }
            memtableScale = scale
        }
        try record.finish()
        guard layout != nil else { throw damaged("its number of shards is invalid") }
        return author == 0 || author == nodeID
    }

    private mutating func readShards(_ source: any RaftSnapshotSource, areOwn: Bool) throws {
        let (catalog, shardCount, skipped) = (catalog, layout?.shardCount, skippedShards)
        let sections = try readSections(source, hasRuns: hasRuns, isTerminated: true) { section in
            guard areOwn, !skipped[section.shard] else { return nil }
            guard let table = catalog.byID[section.writeID], let copies = table.partitioned?.copies,
                section.shardCount == shardCount, section.stepCount == copies.ledger?.stepCount
            else { throw SnapshotRecord.damaged("a shard matches no table") }
            return (table, copies.makeStore(section.shard))
        }
        for (writeID, sections) in sections.groups(by: \.head.writeID) {
            catalog.byID[writeID]?.partitioned?.changeCopies { copies in
                for (head, store) in sections { copies.set(store, for: head.shard) }
            }
        }
    }

    /// Reads the sections of shards.
    ///
    /// - Parameters:
    ///   - isTerminated: whether a record ends them, instead of the source.
    ///   - destination: returns a section's table and an empty store for it; nil to skip the section.
    mutating func readSections(
        _ source: any RaftSnapshotSource, hasRuns: Bool? = nil, isTerminated: Bool = false,
        into destination: (ShardSections.Head) throws -> (Table, any ShardStore)?
    ) throws -> [(head: ShardSections.Head, store: any ShardStore)] {
        self.hasRuns = hasRuns ?? (files != nil)
        var sections: [(head: ShardSections.Head, store: any ShardStore)] = []
        var isSkipping = false
        while var record = try next(source) {
            if record.kind == .shardsEnd, isTerminated { return sections }
            if isSkipping, record.kind == .runs || record.kind == .rows { continue }
            guard record.kind == .shard else { throw damaged("a shard's section is malformed") }
            let head = try record.section()
            let target = try destination(head)
            isSkipping = target == nil
            guard let (table, store) = target else { continue }
            try read(
                source, into: store, of: table, rowCount: head.rowCount,
                version: table.store.capture().version)
            sections.append((head, store))
        }
        guard !isTerminated else { throw damaged("it ends among its shards") }
        return sections
    }

    // MARK: Tables

    private mutating func readTable(
        _ source: any RaftSnapshotSource, index: RaftIndex
    ) throws -> UInt64 {
        let hasOptions: Bool = try take(.options, from: source)?.finish() != nil
        let hasConstraints: Bool =
            try hasOptions && take(.constraints, from: source)?.finish() != nil
        let hasVersions: Bool = try hasOptions && take(.versions, from: source)?.finish() != nil
        let hasWatermark: Bool =
            try hasOptions && take(.watermarkOptions, from: source)?.finish() != nil
        let history: SnapshotRecord? = try take(.columnHistory, from: source)
        var partitioning: Partitioning?
        var shardRowCounts: [UInt64] = []
        var ledger: ShardLedger?
        if var record = try take(.partitioning, from: source) {
            let (keyMask, count) = (
                try record.integer(UInt16.self), try record.integer(UInt16.self)
            )
            partitioning = Partitioning(keyMask: keyMask, shardCount: Int(count))
            if let layout {
                partitioning = layout.partitioning(keyMask: keyMask)
                ledger = ShardLedger(
                    stepCount: try record.integer(UInt64.self),
                    rowCount: min(try record.count(), 1 << 48),
                    byteCount: min(try record.count(), 1 << 48))
            } else {
                for _ in 0..<count { shardRowCounts.append(UInt64(try record.count())) }
            }
            try record.finish()
            if var record = try take(.rowHash, from: source) {
                guard let hash = RowHashRecord.decode(try record.slice(record.byteCount)) else {
                    throw damaged("the row hash of a table is invalid")
                }
                partitioning?.rowHash = hash
            }
        }
        var record = try expect(.table, in: source, or: "a table is missing")
        let id = try record.integer(UInt64.self)
        let version = try record.integer(UInt64.self)
        let rowCount = try record.integer(UInt64.self)
        let name = try record.text()
        let keyCount = try record.integer(UInt16.self)
        var primaryKey: [String] = []
        for _ in 0..<keyCount { primaryKey.append(try record.text()) }
        let schemaMessage = try record.slice(Int(try record.integer(UInt32.self)))
        let (firstID, formerColumns) = try readFormerColumns(&record, id: id, table: name)
        let definition = try TableDefinition(
            name: name, schemaMessage: schemaMessage, primaryKey: primaryKey,
            partitioning: partitioning,
            options: hasOptions
                ? TableOptions(
                    inMetadataOf: schemaMessage, table: name, hasConstraints: hasConstraints,
                    hasVersions: hasVersions, hasWatermark: hasWatermark)
                : TableOptions())
        let evolution: ColumnEvolution? = try history.map {
            try ColumnHistoryRecord.decode($0, of: definition)
        }
        guard evolution?.firstID ?? firstID == firstID else {
            throw damaged("columns of \"\(name)\" are out of order")
        }
        let writeID: UInt64 = evolution?.history.changes.last?.index ?? firstID
        let flag: UInt64 = id & ChangeJournal.Segment.idFlag
        guard id ^ flag <= index, writeID ^ flag <= index, version <= index,
            catalog.byID[id] == nil, flag != 0 || catalog.byName[name] == nil
        else {
            throw damaged(
                "table \"\(name)\" occurs twice, or has an index later than the snapshot's")
        }
        var configuration = storeConfiguration
        configuration.heldShards = layout == nil ? nil : []
        configuration.memtableScale = memtableScale
        let table = Table(
            id: id, definition: definition, store: configuration, writeID: writeID,
            formerColumns: formerColumns, evolution: evolution)
        if let partitioned = table.partitioned {
            guard shardRowCounts.reduce(0, &+) == rowCount else {
                throw damaged("the shards of table \"\(name)\" don't add up to its rows")
            }
            for (shard, rowCount) in shardRowCounts.enumerated() {
                guard let store = partitioned.copies[shard] else { continue }
                try read(source, into: store, of: table, rowCount: rowCount, version: version)
            }
            partitioned.restored(version: version, ledger: ledger)
        } else if let store = table.store as? any ShardStore {
            try read(source, into: store, of: table, rowCount: rowCount, version: version)
        }
        catalog.add(table)
        return rowCount
    }

    /// Reads the files and rows of an ordinary table, or of one shard.
    private mutating func read(
        _ source: any RaftSnapshotSource, into store: any ShardStore, of table: Table,
        rowCount: UInt64, version: UInt64
    ) throws {
        let name = table.name
        let changes = hasRuns ? try readRuns(source, into: store, of: table) : nil
        var left = rowCount
        while left > 0 {
            var rows = try expect(
                .rows, in: source, or: "\(left) rows of table \"\(name)\" are missing")
            let batch = try readRows(&rows, of: table)
            guard batch.rowCount > 0, batch.rowCount <= left else {
                throw damaged("table \"\(name)\" has more rows than declared")
            }
            left -= UInt64(batch.rowCount)
            do {
                if hasRuns {
                    try store.restore(batch, version: version)
                } else {
                    try store.insert(batch, version: version)
                }
            } catch {
                throw damaged("table \"\(name)\" has a duplicate key")
            }
        }
        store.upsert(.empty(table.schema), version: version)
        if let changes { store.restore(changes) }
    }

    private mutating func readRuns(
        _ source: any RaftSnapshotSource, into store: any ShardStore, of table: Table
    ) throws -> UnsealedChanges {
        var record = try expect(
            .runs, in: source, or: "the files of table \"\(table.name)\" are missing")
        let changes = try record.changes()
        while record.byteCount > 0 {
            let run = try record.run()
            guard let directory = files?.directory else {
                throw DatabaseError(
                    .failedPrecondition,
                    "the snapshot refers to table files, but this database keeps all tables in memory"
                )
            }
            var parts: [StoredRun.Part] = []
            let lossCount: Int = losses.count
            for part in run.parts {
                var opened: [TableFile] = []
                let (schema, keyColumns) = table.columns(ofRun: part.runID)
                for file in part.files {
                    do throws(StoreError) {
                        opened.append(
                            try directory.open(file.name, schema: schema, keyColumns: keyColumns))
                    } catch {
                        guard lostFiles.contains(file.name) else { throw error }
                        losses.append((table, file))
                    }
                }
                namedFiles += opened
                parts.append(
                    StoredRun.Part(
                        runID: part.runID, files: opened, liveness: part.liveness,
                        mergedLiveness: part.mergedLiveness))
            }
            guard losses.count == lossCount else { continue }
            try store.restore(
                StoredRun(
                    id: run.id, rowCount: run.rowCount, sealCount: run.sealCount, parts: parts))
        }
        return changes
    }

    private mutating func readRefusedStreams(_ source: any RaftSnapshotSource) throws {
        guard var record = try take(.refusedStreams, from: source) else { return }
        let term = try record.integer(UInt64.self)
        while record.byteCount > 0 {
            refusedStreams.refuse(
                try record.integer(UInt64.self), at: try record.integer(UInt64.self), term: term)
        }
    }

    private mutating func readStagedBatch(_ source: any RaftSnapshotSource) throws {
        guard var record = try take(.stagedBatch, from: source) else { return }
        let streamID = try record.integer(UInt64.self)
        let term = try record.integer(UInt64.self)
        let tableID = try record.integer(UInt64.self)
        let operation = CommandOperation(rawValue: try record.integer(UInt8.self))
        let layoutNumber: UInt8 = try record.integer(UInt8.self)
        _ = try record.integer(UInt16.self)
        let partCount = try record.integer(UInt32.self)
        var rest: ByteBuffer = record.rest()
        let layout = BatchLayout(
            rawValue: layoutNumber,
            columns: operation == .merge ? BatchLayout.readColumns(from: &rest) : nil)
        guard let table = catalog.byID[tableID], let operation, operation.isWrite, let layout,
            rest.readableBytes == 0, table.accepts(operation, layout),
            let current = try? table.layout(layout, writtenAs: tableID)
        else { throw damaged("a staged batch matches no table") }
        var staged = StagedBatch(
            streamID: streamID, term: term, table: table, writeID: tableID, operation: operation,
            layout: layout)
        for _ in 0..<partCount {
            var rows = try expect(.rows, in: source, or: "parts of a staged batch are missing")
            staged.append(try readRows(&rows, of: table, layout: current))
        }
        stagedBatch = staged
    }

    /// What follows if the table's columns have changed since it was created.
    private func readFormerColumns(
        _ record: inout SnapshotRecord, id: UInt64, table: String
    ) throws(DatabaseError) -> (writeID: UInt64, [FormerColumns]) {
        guard record.byteCount > 0 else { return (id, []) }
        let writeID = try record.integer(UInt64.self)
        var formerColumns: [FormerColumns] = []
        var next = writeID
        while record.byteCount > 0 {
            let former = try record.integer(UInt64.self)
            let message = try record.slice(Int(try record.integer(UInt32.self)))
            let (schema, _) = try TableDefinition.decodeSchema(
                message, subject: "the former columns of table \"\(table)\"")
            guard former < next else { throw damaged("columns of \"\(table)\" are out of order") }
            formerColumns.append(FormerColumns(writeID: former, fields: schema.fields))
            next = former
        }
        guard next == id else { throw damaged("the first columns of \"\(table)\" are missing") }
        return (writeID, formerColumns)
    }

    private func readRows(
        _ record: inout SnapshotRecord, of table: Table, layout: BatchLayout = .allColumns
    ) throws(DatabaseError) -> ArrowRecordBatch {
        let rowCount = Int(try record.integer(UInt32.self))
        let headerByteCount = Int(try record.integer(UInt32.self))
        let header = try record.slice(headerByteCount)
        _ = try record.slice(CommandFormat.padding(after: headerByteCount))
        let body = record.rest()
        let batch: ArrowRecordBatch
        do throws(DatabaseError) {
            batch = try table.decode(
                header: ArrowBuffer(header), body: ArrowBuffer(body), layout: layout)
        } catch {
            throw damaged(error.message)
        }
        guard batch.rowCount == rowCount else {
            throw damaged("a batch of table \"\(table.name)\" has \(batch.rowCount) rows")
        }
        return batch
    }

    private mutating func readSessions(
        _ source: any RaftSnapshotSource, count: UInt64
    ) throws {
        var left = count
        while left > 0 {
            var record = try expect(.sessions, in: source, or: "\(left) sessions are missing")
            repeat {
                guard left > 0 else { throw damaged("it has more sessions than declared") }
                let name = try record.text()
                guard sessions.restore(try record.session(), named: name) else {
                    throw damaged("session \"\(name)\" occurs twice")
                }
                left -= 1
            } while record.byteCount > 0
        }
    }

    /// The next record, if it is of this kind.
    private mutating func take(_ kind: SnapshotFormat.Record, from source: any RaftSnapshotSource)
        throws -> SnapshotRecord?
    {
        lookahead = try next(source)
        return lookahead?.kind == kind ? lookahead.take() : nil
    }

    private mutating func expect(
        _ kind: SnapshotFormat.Record, in source: any RaftSnapshotSource,
        or flaw: @autoclosure () -> String
    ) throws -> SnapshotRecord {
        guard let record = try next(source), record.kind == kind else { throw damaged(flaw()) }
        return record
    }

    /// The next record, put together of its chunks; nil at the end of the snapshot.
    private mutating func next(_ source: any RaftSnapshotSource) throws -> SnapshotRecord? {
        if let record = lookahead.take() { return record }
        guard var chunk = try source.next() else { return nil }
        chunkCount += 1
        var (kind, goesOn) = try prefix(of: &chunk)
        var bytes = chunk
        while goesOn {
            guard var more = try source.next() else { throw damaged("it ends within a record") }
            chunkCount += 1
            let kindBefore = kind
            (kind, goesOn) = try prefix(of: &more)
            guard kind == kindBefore,
                more.readableBytes <= SnapshotFormat.recordByteCountMax - bytes.readableBytes
            else { throw damaged("chunk \(chunkCount) doesn't continue the preceding record") }
            bytes.writeBuffer(&more)
        }
        return SnapshotRecord(kind: kind, bytes: bytes)
    }

    private func prefix(
        of chunk: inout ByteBuffer
    ) throws(DatabaseError) -> (SnapshotFormat.Record, Bool) {
        guard
            let (kind, goesOn, zero, zeroes) = chunk.readMultipleIntegers(
                endianness: .little, as: (UInt8, UInt8, UInt16, UInt32).self),
            let kind = SnapshotFormat.Record(rawValue: kind), goesOn <= 1, zero == 0, zeroes == 0
        else { throw damaged("chunk \(chunkCount) has no valid header") }
        return (kind, goesOn == 1)
    }

    private func damaged(_ what: String) -> DatabaseError {
        SnapshotRecord.damaged(what)
    }
}
