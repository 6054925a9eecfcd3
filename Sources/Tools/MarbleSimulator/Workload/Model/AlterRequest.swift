internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// An `ALTER TABLE`, or a change of an index.
struct AlterRequest: ModelRequest {
    enum Change {
        /// All new columns. Existing rows get the values of `filler` in those that are added.
        case columns([ModelColumn], filler: ModelRow, ClaimTicket)
        case partition(isKeyed: Bool)
        case index(IndexChange.Kind, name: String)
        case retention(Bool)
        case keepChanges(seconds: Int64?)
        case addsColumns(Bool)
        case versions(Bool)
        case watermark(Bool)
    }

    var table: String
    var knownAt: RaftIndex
    var change: Change

    var kinds: [CommandOperation] {
        switch change {
        case .columns: [.changeColumns, .redefineTable]
        case .partition: [.partitionTable]
        case .index, .retention, .keepChanges, .addsColumns, .versions, .watermark: [.setOptions]
        }
    }

    var description: String { "alter \(table): \(change)" }

    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int? {
        if case .columns(_, _, let claim) = change { try catalog.redeem(claim) }
        return try catalog.modify(table) { table in
            switch change {
            case .columns(let columns, let filler, _):
                Self.set(columns, filler: filler, in: &table)
                table.noteNewColumns(at: moment)
            case .partition(let isKeyed):
                guard isKeyed == table.definition.isKeyed else { throw ModelRefusal(reasons: []) }
                table.definition.isPartitioned = true
            case .index(.dropIndex, let name):
                guard table.definition.indexNames.remove(name) != nil else {
                    throw ModelRefusal(.objectNotFound)
                }
                table.definition.uniqueNames.remove(name)
            case .index(.dropConstraint, let name):
                guard table.definition.uniqueNames.remove(name) != nil else {
                    throw ModelRefusal(.objectNotFound)
                }
            case .index(let kind, let name):
                if kind != .addUnique { table.definition.indexNames.insert(name) }
                if kind != .addIndex { table.definition.uniqueNames.insert(name) }
            case .retention(let isSet): table.definition.hasRetention = isSet
            case .keepChanges(let seconds): table.definition.keptChangesSeconds = seconds
            case .addsColumns(let isSet): table.definition.addsColumns = isSet
            case .versions(let isSet): table.definition.hasVersions = isSet
            case .watermark(let isSet): table.definition.hasWatermark = isSet
            }
            table.redefinedAt = moment.index
            try table.validate(
                table.rows,
                refusals: Self.isPossible(table.definition)
                    ? [] : [ErrorReason(.invalidArgument), ErrorReason(.failedPrecondition)])
            return nil
        }
    }

    func excuses(in catalog: ModelCatalog) -> [ErrorReason] {
        catalog.excuses(for: table, knownAt: knownAt)
    }

    private static func isPossible(_ definition: ModelDefinition) -> Bool {
        (definition.uniqueNames.isEmpty || definition.isKeyed || !definition.isPartitioned)
            && (!definition.hasRetention && !definition.hasWatermark || definition["t"] != nil)
            && (!definition.hasVersions || definition.isKeyed)
    }

    private static func set(_ columns: [ModelColumn], filler: ModelRow, in table: inout ModelTable)
    {
        let roles = Set(columns.map(\.role))
        let rewritesRows: Bool = columns.contains { new in
            table.definition[new.role].map {
                $0.kind != new.kind || $0.isNullable && !new.isNullable
            } ?? false
        }
        if rewritesRows { table.inherit(table.streams) }
        table.rows = table.rows.map { row in
            row.filter { roles.contains($0.key) }.merging(filler) { $1 }
        }
        table.definition.columns = columns
    }
}
