internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleQuery

/// Uses a sequence and a table with generated values, and declares foreign keys of the workload's tables.
struct KeyClient {
    /// In all its commands, which the model doesn't follow.
    static let marker: String = "-0000-6000-"

    let context: WorkloadContext
    let node: SimulatedCluster.Node

    /// The model doesn't see staging tables.
    private static let table: String = StagingTable.name("00000000\(marker)0000-000000000000")
    private static let note: ArrowField = ArrowField("note", .utf8)

    /// Small ranges make the nodes compete.
    static func sequence(_ name: String) -> SequenceDefinition {
        var sequence: SequenceDefinition = SequenceDefinition()
        (sequence.id, sequence.cache) = (name + marker, 3)
        return sequence
    }

    func perform(_ kind: WorkloadPlan.KeyKind, on table: KnownTable, _ draws: inout WorkloadDraws)
        async
    {
        switch kind {
        case .draw: await draw(Int(1 + draws.number(below: 5)))
        case .insert: await insert(Int(1 + draws.number(below: 5)))
        case .upsert:
            await IdentityClient(
                context: context, node: node, isPartitioned: draws.uses(.partitions)
            ).upsert(&draws)
        case .advance: await advanceDuringReservation()
        case .declareForeignKey:
            guard let other = context.tables[draws.pick(WorkloadPlan.tables)] else { return }
            let id: String = "key\(Self.marker)\(context.makeID())"
            let key: ForeignKey = ForeignKey(
                name: id, table: table.name, columns: table.outline.primaryKey,
                referencedTable: other.name, referencedColumns: other.outline.primaryKey)
            if await define(key.object(id: id), reason: .tableAltered) {
                context.history.count("foreign keys declared")
            }
        }
    }

    /// Returns the violation if a foreign key names a table or a column that doesn't exist.
    static func checkForeignKeys(in catalog: SharedCatalog) -> String? {
        func exist(_ columns: [String], in table: String) -> Bool {
            columns.allSatisfy { (try? catalog.outline(of: table))?.schema.index(of: $0) != nil }
        }
        return catalog.objects.foreignKeys.values.filter {
            !exist($0.columns, in: $0.table) || !exist($0.referencedColumns, in: $0.referencedTable)
        }
        .map { "\($0) is outdated" }.min()
    }

    private func define(_ object: CatalogObject, reason: ErrorReason) async -> Bool {
        await context.read("defining \(object.name)", on: node, reasons: { _ in [reason] }) {
            try await $0.commits.change(.define(object, isReplacing: false))
        } != nil
    }

    private func draw(_ count: Int) async {
        let values: [Int64]? = await context.read(
            "nextval", on: node, reasons: { _ in [.objectNotFound] }
        ) {
            try await $0.pipeline.sequences.next(
                count, of: $0.node.database.catalog.objects.sequence(named: "s"), subject: "s")
        }
        if values == nil {
            _ = await define(
                CatalogObject(kind: .sequence, name: "s", definition: Self.sequence("s").jsonText),
                reason: .objectExists)
        }
        for value in values ?? [] {
            context.history.count("sequence values")
            if !context.drawnValues.insert(value).inserted {
                context.cluster.fail("the sequence has returned \(value) twice")
            }
        }
    }

    /// Advances a new counter past 2 as soon as it shows the range from 1 to 3, which the node may not have added yet.
    private func advanceDuringReservation() async {
        let name = "s\(context.makeID())"
        let sequence = Self.sequence(name)
        let object = CatalogObject(kind: .sequence, name: name, definition: sequence.jsonText)
        guard await define(object, reason: .objectExists) else { return }
        let values: [Int64]? = await context.read("advancing a counter", on: node) { engine in
            let (source, catalog) = (engine.pipeline.sequences, engine.node.database.catalog)
            var field = ArrowField("id", .int64)
            field.identity = ColumnIdentity(sequence, always: true)
            let loaded = ArrowRecordBatch([["id": 2]], columns: [ModelColumn("id", .int64)])
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { _ = try await source.next(1, of: sequence, subject: name) }
                for _ in 0..<100
                where SequenceCounter(id: sequence.id, in: catalog.positions) == nil {
                    try await engine.node.runtime.sleep(for: .microseconds(250))
                }
                try await source.advanceCounter(of: field, past: loaded.columns[0])
                try await group.waitForAll()
            }
            return try await source.next(1, of: sequence, subject: name)
        }
        guard let value = values?.first else { return }
        context.history.count("counters advanced")
        if value <= 2 { context.cluster.fail("a counter has returned \(value) after it passed 2") }
    }

    /// A repeated key would fail the write with `duplicateKey`.
    private func insert(_ count: Int) async {
        var builder: ArrowRecordBatchBuilder = ArrowRecordBatchBuilder(
            schema: ArrowSchema([Self.note]))
        for _ in 0..<count { builder.columns[0].append(.text(Self.marker)) }
        let write: TableWrite = TableWrite(
            table: Self.table, operation: .upsert, rows: builder.finish())
        let areCopies: Bool? = await context.read(
            "a write with generated values", on: node, reasons: { _ in [.tableExists] }
        ) { engine in
            if !engine.node.database.catalog.hasTable(named: Self.table) {
                try await engine.catalog.apply(Self.creation)
            }
            try await engine.catalog.apply(.write([write], unchangedSince: nil, tables: nil))
            try await engine.node.barrier.linearize()
            var areCopies: Bool = true
            try await engine.reads.scan(ScanRequest(table: Self.table)) {
                if try [Int64?]($0.columns[0]) != [Int64?]($0.columns[1]) { areCopies = false }
            }
            return areCopies
        }
        if areCopies == false {
            context.cluster.fail("a generated column differs from its expression")
        }
        if areCopies == true { context.history.count("writes with generated values") }
    }

    private static var creation: CatalogChange {
        var (id, copy): (ArrowField, ArrowField) = (
            ArrowField("id", .int64, nullable: false), ArrowField("copy", .int64)
        )
        id.identity = ColumnIdentity(sequence("id"), always: true)
        copy.generation = ColumnGeneration(expression: "id", columns: ["id"])
        return .create(table: table, schema: ArrowSchema([id, copy, note]), primaryKey: ["id"])
    }
}
