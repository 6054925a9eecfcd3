internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// The whole database, as the model expects it after some log entry.
struct ModelCatalog: Equatable {
    var tables: [String: ModelTable] = [:]
    /// The definitions of views, by name.
    var views: [String: String] = [:]
    var positions: [String: String] = [:]
    /// The index at which each sequence number of the workload's session took effect.
    var sequences: [Int: RaftIndex] = [:]

    mutating func modify<Value>(_ name: String, _ body: (inout ModelTable) throws -> Value) throws
        -> Value
    {
        guard var table = tables[name] else { throw ModelRefusal(.tableNotFound) }
        defer { tables[name] = table }
        return try body(&table)
    }

    mutating func add(_ table: ModelTable, named name: String, at moment: ModelMoment)
        throws(ModelRefusal)
    {
        guard tables[name] == nil else { throw ModelRefusal(.tableExists) }
        var table: ModelTable = table
        (table.namedAt, table.redefinedAt) = (moment.index, moment.index)
        tables[name] = table
    }

    mutating func remove(_ name: String) throws(ModelRefusal) -> ModelTable {
        guard let table = tables.removeValue(forKey: name) else {
            throw ModelRefusal(.tableNotFound)
        }
        return table
    }

    mutating func set(_ changes: [PositionChange]) throws(ModelRefusal) {
        for change in changes {
            guard positions[change.name] == change.expected else {
                throw ModelRefusal(.positionMismatch)
            }
            positions[change.name] = change.value
        }
    }

    /// Consumes a claim, and throws if it no longer holds.
    mutating func redeem(_ claim: ClaimTicket?) throws(ModelRefusal) {
        guard let claim, tables[claim.table]?.claims.removeValue(forKey: claim.id) == nil else {
            return
        }
        throw ModelRefusal(.conflict)
    }

    /// Conflict detection is conservative, so any activity on the table can cause a conflict.
    func excuses(for claim: ClaimTicket?) -> [ErrorReason] {
        guard let claim else { return [] }
        guard let table = tables[claim.table] else { return [.conflict, .tableNotFound] }
        return max(table.touchedAt, table.redefinedAt) > claim.index ? [.conflict] : []
    }

    /// How a request may fail that was made for a definition which has changed since.
    func excuses(for name: String, knownAt index: RaftIndex) -> [ErrorReason] {
        guard tables[name]?.redefinedAt ?? .max > index else { return [] }
        return [
            .tableAltered, .tableNotFound, .notNullViolation, .schemaMismatch,
            ErrorReason(.invalidArgument),
            ErrorReason(.failedPrecondition),
        ]
    }
}

/// Names a `ModelClaim` on the table that had a name at an index.
struct ClaimTicket: CustomStringConvertible {
    var id: Int
    var table: String
    var index: RaftIndex

    var description: String { "\(table) as of \(index)" }
}

/// When a request takes effect.
struct ModelMoment {
    var index: RaftIndex
    /// The step in which its defaults were evaluated.
    var step: Int
}

/// The database must refuse a request, with one of these reasons.
struct ModelRefusal: Error {
    var reasons: [ErrorReason]

    init(reasons: [ErrorReason]) { self.reasons = reasons }
    init(_ reason: ErrorReason) { reasons = [reason] }
}

/// The meaning of a request that changes the database.
protocol ModelRequest: Sendable, CustomStringConvertible {
    /// The kinds of log entry that can carry it.
    var kinds: [CommandOperation] { get }

    /// Returns the entry's row count, if the model predicts it. Throws a `ModelRefusal`.
    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int?

    /// The reasons with which the database may refuse it, besides those of `apply`.
    func excuses(in catalog: ModelCatalog) -> [ErrorReason]

    /// All that it can mean, if that depends on a race that its client can't observe.
    func variants(in catalog: ModelCatalog) -> [any ModelRequest]
}

extension ModelRequest {
    func excuses(in catalog: ModelCatalog) -> [ErrorReason] { [] }
    func variants(in catalog: ModelCatalog) -> [any ModelRequest] { [self] }
}

extension ErrorReason {
    /// The reason of an error that has only a status.
    init(_ code: EngineError.Code) { self.init(statusCode: code.rawValue) }
}
