internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Plans a `DROP` of several tables or views. The log drops one at a time, so refusals must be found before the first.
package struct DropList {
    private let session: SQLSession

    package init(_ session: SQLSession) { self.session = session }

    private var sql: SQLService { session.sql }
    private var catalog: SharedCatalog { sql.host.database.catalog }

    /// The positions of the statements that have an effect, with each table before those that it refers to.
    package func order(of statements: [String]) async throws -> [Int] {
        try await sql.host.linearize()
        return try await sql.showingOwnNames {
            var pending: [(position: Int, name: String)] = []
            var keys = catalog.objects.foreignKeys.values.filter { $0.table != $0.referencedTable }
            for (position, text) in statements.enumerated() {
                let ticket = try await StatementTranslator(session, in: nil).ticket(for: text)
                let change = try await session.prepare(ticket).parsed.change
                if case .drop(_, _, isCascading: true) = change { keys = [] }
                guard let name = try target(of: change),
                    !pending.contains(where: { $0.name.sqlKey == name.sqlKey })
                else { continue }
                pending.append((position, name))
            }
            var order: [Int] = []
            while let first = pending.first {
                let referenced = Set(keys.map(\.referencedTable))
                let free = pending.firstIndex { !referenced.contains($0.name) }
                if free == nil {
                    try ForeignKeyRun(objects: ObjectChangeRun(sql: sql, transaction: nil))
                        .checkUnreferenced(first.name)
                }
                let next = pending.remove(at: free ?? 0)
                keys.removeAll { $0.table == next.name }
                order.append(next.position)
            }
            return order
        }
    }

    /// The stored name of what a statement drops; nil if `IF EXISTS` finds nothing.
    private func target(of change: StatementTree) throws -> String? {
        try StatementAccess(sql.host).check(change)
        switch change {
        case .drop(let name, let ifExists, let isCascading):
            do {
                let table = try sql.table(name).name
                try catalog.views.checkWritable(table)
                try checkReaders(of: table, isCascading: isCascading)
                return table
            } catch let error as FlightError where ifExists && error.code == .notFound {
                return nil
            }
        case .object(.dropView(let name, let ifExists, let isCascading)):
            try ObjectChangeRun(sql: sql, transaction: nil).checkNoTable(name, remedy: "DROP TABLE")
            guard let view = catalog.objects.object(.view, named: name) else {
                if ifExists { return nil }
                throw FlightError(
                    .notFound, "view \"\(name)\" does not exist", reason: .tableNotFound)
            }
            try checkReaders(of: view.name, isCascading: isCascading)
            return view.name
        default:
            throw FlightError(
                .invalidArgument, "DROP expects a list of names", reason: .syntaxError)
        }
    }

    private func checkReaders(of name: String, isCascading: Bool) throws(FlightError) {
        let views = catalog.views
        let readers = views.all.filter { $0.relations.contains(name) }
        guard isCascading || readers.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "\"\(name)\" can't be dropped, because a materialized view depends on it; drop that view first, or use CASCADE",
                reason: .objectInUse)
        }
        try DependentViews.checkFrozenBuckets(of: views.withDownstream(readers), reading: [name])
    }
}
