internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// Checks an `ALTER TABLE` with several actions. The log applies one at a time, so refusals should be found before the first.
///
/// Only an action that doesn't depend on the earlier ones can be tried on the present table.
package struct AlterationList {
    private let session: SQLSession
    private let transaction: SQLTransaction?

    package init(_ session: SQLSession, in transaction: SQLTransaction?) {
        (self.session, self.transaction) = (session, transaction)
    }

    /// - Parameter head: the statement's text before its first action.
    package func check(_ head: String, _ actions: [String]) async throws {
        try await session.host.linearizeInterruptibly()
        // These are the columns that earlier actions add, drop or compute, and those whose types they change.
        var (replaced, retyped): (Set<[UInt8]>, Set<[UInt8]>) = ([], [])
        var hasSameConstraints: Bool = true
        for (position, text) in actions.enumerated() {
            try Task.checkCancellation()
            let names: Set<[UInt8]> = Set(SQLText(text).names.map(\.sqlKey))
            let isIndependent: Bool = hasSameConstraints && names.isDisjoint(with: replaced)
            let statement: ParsedStatement
            do {
                let ticket = try await StatementTranslator(session, in: nil)
                    .ticket(for: "\(head) \(text)")
                statement = try await session.prepare(ticket).parsed
            } catch let error as FlightError
                where error.reason == .syntaxError || error.code == .unimplemented
            {
                throw error
            } catch  where !isIndependent || !names.isDisjoint(with: retyped) { return }
            guard case .alter(let alteration) = statement.change else { return }
            try await session.sql.showingOwnNames {
                try StatementAccess(session.host).check(statement.change)
                guard position > 0, isIndependent else { return }
                let isRetyped: Bool = !names.isDisjoint(with: retyped)
                try await check(alteration, isRetyped, session.sql.bound(to: statement.names))
            }
            switch alteration.action {
            case .column(let change) where !change.dropsWatermark:
                // `DROP [COLUMN] [IF EXISTS] name` has only one name.
                let dropped = names.subtracting(["drop", "column", "if", "exists"].map(\.sqlKey))
                replaced.formUnion(change.name.map { [$0.sqlKey] } ?? dropped)
            case .retype(let retyping):
                // In PostgreSQL, each expression reads the values from before the statement.
                guard retyping.kind != .expression || names.isDisjoint(with: retyped) else {
                    throw FlightError(
                        .unimplemented,
                        "USING can't read a column whose type an earlier action changes; run the actions as separate statements"
                    )
                }
                retyped.insert(retyping.column.sqlKey)
                if retyping.kind != .cast { replaced.insert(retyping.column.sqlKey) }
            case .setDefault, .setNullable, .addUnique, .addCheck, .addForeignKey: break
            default: hasSameConstraints = false
            }
        }
    }

    /// - Parameter isRetyped: whether an earlier action casts one of the columns, which only keeps its nulls.
    private func check(_ alteration: SQLAlteration, _ isRetyped: Bool, _ sql: SQLService)
        async throws
    {
        // The first action reports a missing table.
        guard let table = try? sql.table(alteration.table) else { return }
        let current = TableAlteration(sql: sql, table: table, checksStoredRows: true)
        switch alteration.action {
        case .setNullable(let column, let isNullable):
            guard try current.settingNullable(column, to: isNullable) != nil, !isNullable else {
                return
            }
            try await current.checkValues(of: [column], in: transaction)
        case _ where isRetyped: break
        case .column(let change) where !change.dropsWatermark:
            _ = try await current.columns(after: change, nil)
        case .retype(let retyping):
            let objects = ObjectChangeRun(sql: sql, transaction: nil)
            try await ColumnTypeRun(objects: objects, retyping: retyping, name: table.name).check()
        case .setDefault(let column, let expression):
            _ = try await current.settingDefault(of: column, to: expression)
        case .addPrimaryKey(let columns, let name):
            _ = try current.settingPrimaryKey(columns, named: name)
            try await current.checkValues(of: columns, areUnique: true, in: transaction)
        case .addCheck(let expression, _):
            try await current.checkRows(satisfy: expression, in: transaction)
        default: break
        }
    }
}
