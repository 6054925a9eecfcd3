internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import MarbleStore
internal import MarbleViews

/// How the tables of a materialized view are divided among the shards (`docs/internals/view-distribution.md`).
struct ViewLayout {
    /// What a statement asks for, or what a view that is planned again keeps.
    enum Request {
        /// `PARTITIONED BY (*)`.
        case derived
        /// Column names as a statement spells them.
        case named([String])
        /// Nil for a view whose rows can be in any shard, as release 0.5.0 has stored them.
        case kept(RowHash?)

        init(_ key: SQLPartitionKey) {
            self = if case .columns(let names) = key { .named(names) } else { .derived }
        }
    }

    /// Nil if the view's rows can be in any shard.
    private(set) var rowHash: RowHash?
    /// For each stage, the columns by which it shares the shards of the sources; nil if the stages are hashed by `marble_key`.
    private(set) var stageHashes: [[String]]?

    /// - Parameters:
    ///   - plan: nil for a full refresh.
    ///   - key: the view's derived key.
    init(
        _ request: Request, schema: ArrowSchema, plan: ViewPlan?, key: [String]?,
        on host: any SQLHost
    ) throws {
        let distribution = plan.map {
            PlanDistribution(
                $0,
                tables: $0.sources.keys.compactMap { try? host.database.catalog.outline(of: $0) })
        }
        let shared = distribution?.viewHash.map {
            RowHash(columns: $0.positions, keepsBlocks: $0.keepsBlocks)
        }
        let hashable = schema.fields.indices.filter { schema.fields[$0].type.isOrdered }
        switch request {
        case .kept(let hash):
            rowHash = hash?.columns.allSatisfy(hashable.contains) == true ? hash : nil
        case .named(let names):
            try host.require(.rowHashes, for: "a view that is partitioned by columns")
            let columns = try Self.positions(of: names, in: schema)
            rowHash =
                shared?.columns.sorted() == columns.sorted() ? shared : RowHash(columns: columns)
        case .derived:
            guard host.database.membersHave(.rowHashes) else { return }
            let keyed = hashable.filter { key?.contains(schema.fields[$0].name) == true }
            let columns = Array((keyed.isEmpty ? hashable : keyed).prefix(RowHash.columnCountMax))
            rowHash = shared ?? (columns.isEmpty ? nil : RowHash(columns: columns))
            rowHash?.isDerived = true
        }
        if rowHash != nil, rowHash?.columns == shared?.columns,
            rowHash?.keepsBlocks == shared?.keepsBlocks
        {
            stageHashes = distribution?.stageHashes
        }
    }

    private static func positions(of names: [String], in schema: ArrowSchema) throws(FlightError)
        -> [Int]
    {
        guard names.count <= RowHash.columnCountMax else {
            throw FlightError(
                .invalidArgument,
                "a materialized view can be partitioned by at most \(RowHash.columnCountMax) columns; specify fewer"
            )
        }
        var positions: [Int] = []
        for name in names {
            func refusal(_ flaw: String) -> FlightError {
                FlightError(.invalidArgument, "the partition column \(name.sqlName) \(flaw)")
            }
            guard let field = schema[sqlName: name], let position = schema.index(of: field.name)
            else {
                throw refusal(
                    "is not a column of the view; specify one or more of \(schema.fields.map(\.name).sqlList)"
                )
            }
            guard !positions.contains(position) else {
                throw refusal("is repeated; specify each column once")
            }
            guard field.type.isOrdered else {
                throw refusal(
                    "has a type that can't be hashed; specify numbers, strings, dates or times")
            }
            positions.append(position)
        }
        return positions
    }
}

extension PlanDistribution {
    /// - Parameter tables: the plan's sources.
    init(_ plan: ViewPlan, tables: [DatabaseState.TableOutline]) {
        self.init(
            plan,
            sources: Dictionary(tables.compactMap { table in table.hash.map { (table.name, $0) } })
            { $1 })
    }
}

extension DatabaseState.TableOutline {
    /// Nil for an ordinary table. It lists no columns if SQL would equate different values of one, or return it with other bytes.
    var hash: PlanDistribution.Hash? {
        guard let partitioning, let columns = hashedColumns else { return nil }
        let isExact = columns.allSatisfy { name in
            schema.index(of: name).map { schema.fields[$0].keepsHashInSQL } == true
        }
        return PlanDistribution.Hash(
            columns: isExact ? columns : [],
            keepsBlocks: partitioning.keepsBlocks(keyColumnCount: primaryKey.count))
    }
}

extension ArrowField {
    fileprivate var keepsHashInSQL: Bool {
        switch type {
        case .bool, .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .date32,
            .timestamp(.microsecond, _), .utf8, .largeUtf8, .binary, .largeBinary:
            declaredType == nil || declaredType == .uuid
        default: false
        }
    }
}
