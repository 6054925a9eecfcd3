internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft

/// The action `write_tables`.
struct WriteTablesRequest: ModelRequest {
    var writes: [(table: String, batch: ModelBatch)]
    var knownAt: RaftIndex
    var condition: ClaimTicket?
    var extras: WriteExtras

    var kinds: [CommandOperation] { [.transaction, .commit] }
    var description: String {
        "write_tables \(extras.truncated) \(extras.positions) \(writes.map { "\($0): \($1)" })\(condition.map { ", if \($0)" } ?? "")"
    }

    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int? {
        var refusals = RefusalCollector()
        refusals.attempt { try catalog.redeem(condition) }
        refusals.attempt { try catalog.set(extras.positions) }
        for name in extras.truncated {
            refusals.attempt { try catalog.modify(name) { $0.truncate(at: moment) } }
        }
        for (name, batch) in writes {
            refusals.attempt { _ = try catalog.modify(name) { try $0.write(batch, at: moment) } }
        }
        try refusals.finish()
        return nil
    }

    func excuses(in catalog: ModelCatalog) -> [ErrorReason] {
        catalog.excuses(for: condition)
            + writes.flatMap { catalog.excuses(for: $0.table, knownAt: knownAt) }
    }
}

/// The commit of a transaction with at most one statement for each table.
struct CommitRequest: ModelRequest {
    enum Change {
        case none, empty
        case insert(ModelBatch)
        case replace([ModelRow], with: [ModelRow])
    }

    var statements: [(claim: ClaimTicket, change: Change)]
    var positions: [PositionChange]

    var kinds: [CommandOperation] { [.transaction, .commit, .upsert, .insert, .delete] }

    var description: String {
        let texts: [String] = statements.map { claim, change in
            switch change {
            case .none: "\(claim): read"
            case .empty: "\(claim): empty"
            case .insert(let batch): "\(claim): \(batch)"
            case .replace(let old, let new): "\(claim): replace \(old.text) with [\(new.text)]"
            }
        }
        return "commit " + texts.joined(separator: "; ")
    }

    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int? {
        var refusals = RefusalCollector()
        refusals.attempt { try catalog.set(positions) }
        for (claim, change) in statements {
            refusals.attempt {
                try catalog.redeem(claim)
                try catalog.modify(claim.table) { table in
                    switch change {
                    case .none: break
                    case .empty: table.truncate(at: moment)
                    case .insert(let batch): _ = try table.write(batch, at: moment)
                    case .replace(let old, let new): try table.replace(old, with: new, at: moment)
                    }
                }
            }
        }
        try refusals.finish()
        return nil
    }

    /// Only a conflict, because retry loops recognize nothing else.
    func excuses(in catalog: ModelCatalog) -> [ErrorReason] {
        statements.flatMap { catalog.excuses(for: $0.claim) }.filter { $0 == .conflict }
    }
}

/// Replaces a table with a staging table.
struct PublicationRequest: ModelRequest {
    var stagingTable: String
    var table: String
    var source: ClaimTicket?

    var kinds: [CommandOperation] { [.publishTable] }
    var description: String {
        "publish \(stagingTable) as \(table)\(source.map { ", made of \($0)" } ?? "")"
    }

    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int? {
        try catalog.redeem(source)
        var staged: ModelTable = try catalog.remove(stagingTable)
        staged.inherit(catalog.tables.removeValue(forKey: table)?.streams ?? [:])
        try catalog.add(staged, named: table, at: moment)
        return staged.rows.count
    }

    func excuses(in catalog: ModelCatalog) -> [ErrorReason] { catalog.excuses(for: source) }
}

/// The parts of an atomic write may be validated in any order.
private struct RefusalCollector {
    private var reasons: [ErrorReason] = []

    mutating func attempt(_ body: () throws -> Void) {
        do { try body() } catch { reasons += (error as? ModelRefusal)?.reasons ?? [] }
    }

    func finish() throws(ModelRefusal) {
        if !reasons.isEmpty { throw ModelRefusal(reasons: reasons) }
    }
}
