internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleReplication
internal import MarbleStore
internal import NIOCore

/// A node's production database, with a partitioned table that has a key and another that has none.
struct SimulatedTables {
    enum Table: String, CaseIterable {
        case keyed, appended

        var schema: ArrowSchema {
            ArrowSchema(
                [ArrowField("id", .int64, nullable: false), ArrowField("value", .int64)],
                metadata: ["marble.partition_by": self == .keyed ? "id" : "*"])
        }

        var schemaMessage: ByteBuffer { ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)) }

        var creation: CatalogChange {
            .create(
                table: rawValue, schemaMessage: schemaMessage,
                primaryKey: self == .keyed ? ["id"] : [])
        }

        var streamRequest: StreamRequest { StreamRequest(table: rawValue, schema: schemaMessage) }
    }

    /// The rows of both tables.
    struct Contents: Equatable {
        var keyed: [Int64: Int64] = [:]
        /// The values of each ID, in the order of a scan.
        var appended: [Int64: [Int64]] = [:]
    }

    static let directory: String = "/node/tables"

    let database: Database

    init(on machine: ShardMachine, in world: ShardWorld) {
        let configuration = DatabaseConfiguration(on: machine, in: world)
        database =
            world.profile.sealedRowCount.map {
                Database(
                    configuration: configuration, fileSystem: machine.disk,
                    directory: Self.directory, sealedRowCount: $0, hasThreads: false)
            } ?? Database(configuration: configuration)
        guard !world.profile.sharesCommits else { return }
        database.setMemberFeatures {
            RaftFeatures.database.union(.replication).subtracting(.sharedCommits)
        }
    }

    func has(_ table: Table) -> Bool { database.catalog.isPartitioned(table: table.rawValue) }

    var inventory: LocalShards.Inventory { database.localShards.inventory }

    /// The shards that are current in both tables; nil unless the database is distributed.
    var heldShards: ShardSelection? {
        guard let layout = database.shardLayout else { return nil }
        return ShardSelection(inventory.held, of: layout.shardCount)
    }

    /// Those of the keyed table's keys whose shards are held.
    func heldKeys(among keys: [Int64]) -> [Int64] {
        guard let layout = database.shardLayout, let held = heldShards?.shards, !keys.isEmpty
        else { return keys }
        let shards = Partitioning(
            keyMask: 1, shardCount: layout.shardCount, splitCount: layout.splitCount
        )
        .shards(of: SimulatedBatch(value: 0, keys: keys).rows, keyColumns: [0])
        return zip(keys, shards).filter { held[Int($1)] }.map(\.0)
    }

    /// The rows of the held shards.
    func contents() throws -> Contents {
        if let failure = database.failure { throw failure }
        var contents = Contents()
        try scan(.keyed) { id, value in
            guard contents.keyed.updateValue(value, forKey: id) == nil else {
                throw DatabaseError(.dataLoss, "a scan returns key \(id) twice")
            }
        }
        try scan(.appended) { contents.appended[$0, default: []].append($1) }
        return contents
    }

    private func scan(_ table: Table, row visit: (Int64, Int64) throws -> Void) throws {
        var request = ScanRequest(table: table.rawValue)
        request.shards = heldShards
        guard has(table), request.shards?.shards.isEmpty != true else { return }
        let scan = try database.scan(request)
        while let batch = try scan.next() {
            for row in 0..<batch.rowCount {
                try visit(batch.columns[0].int64(at: row), SimulatedBatch.value(in: batch, at: row))
            }
        }
    }

    // MARK: Files

    /// Writes the files that a snapshot would wait for.
    func finishFiles() {
        // A merge can wait for the output of another.
        for _ in 0..<4 where database.storage.compactions.contains(where: { $0.state != .done }) {
            database.runFileJobs()
        }
    }

    func copyFiles(namedBy snapshot: any RaftSnapshotSource, from peer: SimulatedTables?) throws {
        try copy(database.missingFiles(for: snapshot), from: peer)
    }

    func copy(_ files: [RaftStateFile], from peer: SimulatedTables?) throws {
        for file in files {
            guard let peer else { throw RaftError(.transport, "the peer has stopped") }
            let offset = try database.receivedByteCount(of: file)
            let rest = try peer.database.readFile(file.name, at: offset, byteCountMax: 1 << 20)
            try database.receive(rest, of: file, at: offset)
            try database.finishReceiving(file)
        }
    }
}

extension DatabaseConfiguration {
    /// Depends on neither the clock nor the memory of the real machine.
    init(on machine: ShardMachine, in world: ShardWorld) {
        self.init()
        memoryByteCountMax = 1 << 30
        now = { [clock = machine.clock, weak world] in Instant(clock.instant(at: world?.now ?? 0)) }
        world.workload?.configure(&self)
    }
}

/// The `SimulatedTables` have no defaults or checks.
struct NoExpressions: ExpressionEvaluator {
    func defaults(of columns: ArrowSchema, rowCount: Int) -> ArrowRecordBatch { .empty(columns) }
    func violation(of checks: [TableCheck], in rows: ArrowRecordBatch) -> CheckViolation? { nil }
    func generatedColumns(of rows: ArrowRecordBatch) -> ArrowRecordBatch { rows }
    func bind(_ checks: [TableCheck], to columns: ArrowSchema) {}
}
