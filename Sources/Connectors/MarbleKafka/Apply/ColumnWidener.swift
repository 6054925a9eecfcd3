internal import MarbleArrow
internal import MarbleClient
internal import MarbleConnector
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleQuery

/// Gives columns wider types, and never changes a stored value.
final class ColumnWidener {
    /// An attempt can read the whole table, so a refused one is not repeated for every batch.
    private static let refusalLifetime: Duration = .seconds(60)

    private let tables: TargetTables
    private let progress: ConnectorProgress
    private var refusals:
        [String: (type: ArrowType, reason: String, expiry: ContinuousClock.Instant)] = [:]
    /// False once the node has turned out to lack the action for untyped fields.
    private(set) var typesByValues: Bool = true
    private var target: ConnectorClient { tables.target }
    private var name: String { tables.options.table.identifier }

    init(_ tables: TargetTables, progress: ConnectorProgress) {
        (self.tables, self.progress) = (tables, progress)
    }

    func forgetOldRefusals() { refusals = refusals.filter { .now < $1.expiry } }

    /// Why a column has recently not got this type.
    func refusal(of field: ArrowField) -> String? {
        refusals[field.name].flatMap { $0.type == field.type ? $0.reason : nil }
    }

    /// Returns once the table's definition has changed, or the column has a refusal.
    func widen(to wanted: ArrowField, in table: TableDefinition, at position: StoredPosition)
        async throws
    {
        guard let old = table.schema.fields.first(where: { $0.name == wanted.name }) else {
            preconditionFailure("only an existing column is widened")
        }
        let subject = "column \"\(old.name)\" of table \"\(tables.options.table)\""
        var reason = "\(subject) can't be widened to \(wanted.type)"
        do {
            // SQL's types can't mark an untyped field.
            if typesByValues, old.hasUntypedParts || wanted.hasUntypedParts {
                let notes = try await target.client.widen([wanted], of: tables.options.table)
                progress.log(notes.first ?? "widened \(subject) to \(wanted.type)")
                reason = notes.first ?? reason
            } else {
                let type = try await exactType(for: old, becoming: wanted)
                if try await alter(old, to: type, in: table, at: position) {
                    progress.log("widened \(subject) to \(type)")
                }
            }
        } catch let error as FlightError where error.code == .unimplemented && typesByValues {
            return typesByValues = false
        } catch {
            let failure = ConnectorError(classifying: error)
            guard !failure.isTransient, !Task.isCancelled else { throw error }
            reason += ": \(failure)"
        }
        await target.rollBack()
        guard try await tables.definition(mustExist: true) == table else { return }
        refusals[old.name] = (wanted.type, reason, .now + Self.refusalLifetime)
        progress.notice("warning: messages that don't fit are rejected, because \(reason)")
    }

    /// SQL's casts round large integers to doubles, and decode escapes in strings. Other widenings are exact or fail.
    private func exactType(for old: ArrowField, becoming wanted: ArrowField) async throws -> String
    {
        var exact = wanted
        exact.type = StreamWidening.keepingIntegers(of: old.type, in: wanted.type)
        guard let former = old.sqlTypeName, let type = wanted.sqlTypeName,
            let exactType = exact.sqlTypeName
        else {
            throw ConnectorError("SQL lacks that type; use the action alter_table")
        }
        let column = old.name.identifier
        if Self.turnsTextToBytes(old.type, wanted.type),
            try await hasRow(#"contains(\#(column)::VARCHAR, '\x')"#)
        {
            throw ConnectorError(#"a stored string contains \x, which a cast could change"#)
        }
        guard exact != wanted else { return type }
        return try await hasRow(
            "TRY_CAST(TRY_CAST(\(column) AS \(type)) AS \(former)) IS DISTINCT FROM \(column)")
            ? exactType : type
    }

    private static func turnsTextToBytes(_ old: ArrowType, _ new: ArrowType) -> Bool {
        old.isText && !new.isText
            || zip(old.children, new.children).contains { turnsTextToBytes($0.type, $1.type) }
    }

    private func hasRow(_ condition: String) async throws -> Bool {
        try await !target.run("SELECT 1 FROM \(name) WHERE \(condition) LIMIT 1").isEmpty
    }

    /// False if the table has changed meanwhile.
    private func alter(
        _ column: ArrowField, to type: String, in table: TableDefinition,
        at position: StoredPosition
    ) async throws -> Bool {
        // The statement first commits this transaction, so an overtaken copy of the command can't remove newer fields.
        let fence = SourceCommit(target)
        var same = position
        fence.set(&same, to: position.value)
        try await fence.flush()
        guard try await tables.definition(mustExist: true) == table else { return false }
        try await target.run(
            "ALTER TABLE \(name) ALTER COLUMN \(column.name.identifier) TYPE \(type)")
        return true
    }
}
