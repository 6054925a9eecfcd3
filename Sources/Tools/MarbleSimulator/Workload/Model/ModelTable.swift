internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// The rows of one write. Their keys are distinct.
struct ModelBatch: CustomStringConvertible {
    enum Operation: String, CaseIterable { case upsert, insert, merge, delete }

    var operation: Operation
    var columns: [ModelColumn]
    var rows: [ModelRow]

    var description: String {
        "\(operation) [\(columns.map(\.name).joined(separator: " "))] \(rows.text)"
    }
}

/// What a later request depends on. A table drops the claim when that changes, and the request must then be refused.
enum ModelClaim: Equatable {
    /// Of `unchanged_since`: all rows, even those that expire.
    case unchanged
    /// Of a transaction or an `ALTER`: the columns, these rows, and that no row is written that matches the filter.
    case reads([ModelRow], ModelFilter?)
}

/// What the manual promises about a table. After a refusal, the value is to be discarded.
struct ModelTable: Equatable {
    struct OpenStream: Equatable {
        var nextBatch: Int = 0
        /// The stream's columns that haven't been dropped.
        var roles: Set<String>
        var names: Set<String>
        /// Whether the table has been rewritten or replaced since the stream's last batch.
        var isSuperseded: Bool = false
    }

    var definition: ModelDefinition
    var rows: [ModelRow] = []
    var streams: [Int: OpenStream] = [:]
    var claims: [Int: ModelClaim] = [:]
    /// The index at which the table lost each name.
    var formerNames: [String: RaftIndex] = [:]
    var namedAt: RaftIndex = 0
    var redefinedAt: RaftIndex = 0
    /// The last entry that may count as a change of its rows.
    var touchedAt: RaftIndex = 0

    /// Returns the row count of the receipt.
    mutating func write(_ batch: ModelBatch, at moment: ModelMoment) throws(ModelRefusal) -> Int {
        guard definition.isKeyed || batch.operation == .upsert || batch.operation == .insert else {
            throw ModelRefusal(.noPrimaryKey)
        }
        let keys = Set(
            definition.isKeyed && batch.operation != .insert ? batch.rows.map(\.key) : [])
        let old: [ModelRow] = rows.filter { keys.contains($0.key) }
        if batch.operation == .delete {
            try replace(old, with: [], at: moment)
            return old.count
        }
        let given = Set(batch.columns.map(\.role))
        let isMerge: Bool = batch.operation == .merge
        let new: [ModelRow] = batch.rows.map { row in
            completed(
                row, given: given, from: isMerge ? old.first { $0.key == row.key } : nil, at: moment
            )
        }
        let late: Set<ModelRow> = Set(
            new.filter { row in
                definition.hasVersions
                    && old.contains { $0.key == row.key && row["b"] ?? .min < $0["b"] ?? .min }
            }.map(\.key))
        // A late row must satisfy the checks too.
        try replace(
            old.filter { !late.contains($0.key) }, with: new.filter { !late.contains($0.key) },
            at: moment,
            refusals: (isMerge ? mergeRefusals(given: given, at: moment) : []) + violations(of: new)
        )
        return new.count
    }

    mutating func replace(
        _ old: [ModelRow], with new: [ModelRow], at moment: ModelMoment,
        refusals: [ErrorReason] = []
    ) throws(ModelRefusal) {
        let (countBefore, removed): (Int, Set<ModelRow>) = (rows.count, Set(old.map(identity)))
        rows =
            (definition.isKeyed ? rows.filter { !removed.contains($0.key) } : rows.subtracting(old))
            + new
        try validate(new, refusals: refusals)
        touchedAt = moment.index
        let written: Set<ModelRow> = definition.isKeyed ? removed.union(new.map(\.key)) : removed
        claims = claims.filter { _, claim in
            guard case .reads(let read, let filter) = claim else {
                return new.isEmpty && rows.count == countBefore
            }
            return written.isDisjoint(with: read.map(identity))
                && !new.contains { filter?.matches($0) == true }
        }
    }

    private func violations(of new: [ModelRow]) -> [ErrorReason] {
        var reasons: [ErrorReason] = []
        for column in definition.columns
        where !column.isNullable && new.contains(where: { $0[column.role] == nil }) {
            reasons += [.notNullViolation, .schemaMismatch, ErrorReason(.invalidArgument)]
        }
        if !definition.checks.allSatisfy({ new.allSatisfy($0.accepts) }) {
            reasons.append(.checkViolation)
        }
        return reasons
    }

    /// Throws for all constraints that are violated, because the database may report any of them.
    func validate(_ new: [ModelRow], refusals: [ErrorReason] = []) throws(ModelRefusal) {
        var reasons: [ErrorReason] = refusals + violations(of: new)
        if definition.isKeyed && hasDuplicates(in: "id")
            || !definition.uniqueNames.isEmpty && hasDuplicates(in: "u")
        {
            reasons.append(.duplicateKey)
        }
        if !reasons.isEmpty { throw ModelRefusal(reasons: reasons) }
    }

    mutating func truncate(at moment: ModelMoment) {
        if !rows.isEmpty { claims = [:] }
        (rows, streams) = ([], [:])
        noteNewColumns(at: moment)
    }

    mutating func expire() {
        guard definition.hasRetention, rows.contains(where: { $0["t"] == ModelRow.past }) else {
            return
        }
        rows.removeAll { $0["t"] == ModelRow.past }
        claims = claims.filter { $0.value != .unchanged }
    }

    mutating func noteNewColumns(at moment: ModelMoment) {
        claims = claims.filter { $0.value == .unchanged }
        redefinedAt = moment.index
        for (id, stream) in streams {
            let written: [ModelColumn] = definition.columns.filter {
                stream.roles.contains($0.role) || stream.names.contains($0.name)
            }
            streams[id]?.roles = Set(written.map(\.role))
        }
    }

    /// Takes over the streams of the table that this one is a rewrite or a replacement of.
    mutating func inherit(_ earlier: [Int: OpenStream]) {
        for (id, var stream) in earlier {
            (stream.roles, stream.isSuperseded) = (Set(definition.columns.map(\.role)), true)
            streams[id] = stream
        }
    }

    private func identity(of row: ModelRow) -> ModelRow { definition.isKeyed ? row.key : row }

    /// Whether two rows with the same partition key have the same value in a column.
    private func hasDuplicates(in role: String) -> Bool {
        let values: [[Int64?]] = rows.compactMap { row in row[role].map { [row["k"], $0] } }
        return Set(values).count < values.count
    }

    private func completed(
        _ row: ModelRow, given: Set<String>, from old: ModelRow?, at moment: ModelMoment
    ) -> ModelRow {
        definition.columns.reduce(into: [:]) { result, column in
            let source: ModelRow? = given.contains(column.role) ? row : old
            result[column.role] =
                if let source { source[column.role] } else {
                    column.defaultValue?.value(inStep: moment.step)
                }
        }
    }

    /// A merge is tested before its old rows are known.
    private func mergeRefusals(given: Set<String>, at moment: ModelMoment) -> [ErrorReason] {
        let canInsert: Bool = definition.columns.allSatisfy {
            given.contains($0.role) || !$0.isRequired
        }
        let defaults: ModelRow = completed([:], given: [], from: nil, at: moment)
        return definition.checks.filter { !$0.roles.isSubset(of: given) }.compactMap { check in
            guard check.roles.isDisjoint(with: given) else { return .schemaMismatch }
            return canInsert && !check.accepts(defaults) ? .checkViolation : nil
        }
    }
}
