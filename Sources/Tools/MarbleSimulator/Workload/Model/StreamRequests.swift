internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// One batch of a stream. The first binds the stream to a table, which it then follows.
struct BatchRequest: ModelRequest {
    var stream: Int
    var number: Int
    var table: String
    var knownAt: RaftIndex
    var batch: ModelBatch
    var sequence: Int?
    var condition: ClaimTicket?

    var kinds: [CommandOperation] {
        switch batch.operation {
        case .upsert: [.upsert]
        case .insert: [.insert]
        case .merge: [.merge]
        case .delete: [.delete]
        }
    }

    var description: String {
        "stream \(stream) to \(table), batch \(number): \(batch)\(sequence.map { ", sequence \($0)" } ?? "")\(condition.map { ", if \($0)" } ?? "")"
    }

    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int? {
        guard
            let name = number == 0
                ? table : catalog.tables.first(where: { $1.streams[stream] != nil })?.key
        else { throw ModelRefusal(.tableAltered) }
        // The batch may be validated before its condition is.
        let conflict: Result<Void, any Error> = Result { try catalog.redeem(condition) }
        let rowCount: Int = try catalog.modify(name) { table in
            var open: ModelTable.OpenStream =
                table.streams[stream]
                ?? .init(
                    roles: Set(table.definition.columns.map(\.role)),
                    names: Set(batch.columns.map(\.name)))
            guard open.nextBatch == number else { throw ModelRefusal(reasons: []) }
            (open.nextBatch, open.isSuperseded) = (number + 1, false)
            table.streams[stream] = open
            var remaining: ModelBatch = batch
            remaining.columns.removeAll { !open.roles.contains($0.role) }
            return try table.write(remaining, at: moment)
        }
        try conflict.get()
        // A duplicate is validated like any other batch.
        if let sequence, catalog.sequences.updateValue(moment.index, forKey: sequence) != nil {
            throw ModelRefusal(reasons: [])
        }
        return rowCount
    }

    func excuses(in catalog: ModelCatalog) -> [ErrorReason] {
        // The stream may not fit, and a node that has restored a snapshot doesn't know the table's predecessors.
        let mayEnd: Bool = catalog.tables.values.contains {
            $0.streams[stream]?.isSuperseded == true
        }
        // A delete that sends whole rows must fit the columns.
        let lacksValue: Bool =
            batch.operation == .delete
            && catalog.tables.values.contains { table in
                table.streams[stream] != nil
                    && table.definition.columns.contains { column in
                        !column.isNullable && batch.columns.contains { $0.role == column.role }
                            && batch.rows.contains { $0[column.role] == nil }
                    }
            }
        let misfit: [ErrorReason] =
            lacksValue ? [.notNullViolation, ErrorReason(.invalidArgument)] : []
        return misfit + catalog.excuses(for: condition) + (mayEnd ? [.tableAltered] : [])
            + (number == 0 ? catalog.excuses(for: table, knownAt: knownAt) : [])
    }

    /// The table may have been renamed between the stream's start and its first commit.
    func variants(in catalog: ModelCatalog) -> [any ModelRequest] {
        let renamed: [String] = catalog.tables.filter {
            number == 0 && $1.formerNames[table] ?? 0 > knownAt
        }.keys.sorted()
        return ([table] + renamed).map { name in
            var variant: BatchRequest = self
            variant.table = name
            return variant
        }
    }
}

/// What a new stream may do before its first batch: create its table, add columns, or give a type to a column without one.
struct PreparationRequest: ModelRequest {
    static let allKinds: [CommandOperation] = [.createTable, .addColumns, .alterTable]

    var kind: CommandOperation
    var table: String
    var columns: [ModelColumn]

    var kinds: [CommandOperation] { [kind] }
    var description: String { "\(kind) for a stream to \(table)" }

    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int? {
        if kind == .createTable {
            try catalog.add(
                ModelTable(definition: ModelDefinition(columns: columns)), named: table, at: moment)
            return nil
        }
        return try catalog.modify(table) { table in
            let before: ModelDefinition = table.definition
            for column in columns {
                if let position = before.columns.firstIndex(where: { $0.name == column.name }) {
                    if before.columns[position].kind == .null {
                        table.definition.columns[position].kind = column.kind
                    }
                } else if before.addsColumns {
                    table.definition.columns.append(column)
                }
            }
            guard table.definition != before else { throw ModelRefusal(reasons: []) }
            table.noteNewColumns(at: moment)
            return nil
        }
    }
}
