/// A column of a query's result.
struct OutputColumn {
    var name: String
    var type: ValueType
    /// This has its expression in each branch of a set operation, or in each row of `VALUES`.
    var sources: [Operand]
    /// For a plain column without an alias, this is the position at which one can be inserted.
    var aliasPosition: Int?
}

/// Reads a query: its common tables, set operations, order and limit. Its columns are nil if they are unknown.
struct QueryReader {
    let cursor: Cursor
    let outer: Scope?

    private var conversions: Conversions { Conversions(cursor: cursor) }

    func subquery(namesColumns: Bool) throws -> [OutputColumn]? {
        try cursor.parenthesized { try read(namesColumns: namesColumns) }
    }

    /// - Parameters:
    ///   - namesColumns: whether the columns need PostgreSQL's names.
    ///   - afterFirst: gets the columns of the first branch, which a recursive query then reads.
    func read(namesColumns: Bool, afterFirst: (inout [OutputColumn]?) throws -> Void = { _ in })
        throws
        -> [OutputColumn]?
    {
        try cursor.nested {
            let scope: Scope = try readCommonTables()
            var (columns, inner) = try branch(in: scope, namesColumns: namesColumns)
            try afterFirst(&columns)
            var (isCombined, removesDuplicates): (Bool, Bool) = (false, false)
            while cursor.take("union") || cursor.take("intersect") || cursor.take("except") {
                if !cursor.take("all") { removesDuplicates = true }
                cursor.take("distinct")
                let other: [OutputColumn]? = try branch(in: scope, namesColumns: false).columns
                for (index, column) in (other ?? []).prefix(columns?.count ?? 0).enumerated() {
                    columns?[index].sources += column.sources
                }
                (inner, isCombined) = (Scope(parent: scope), true)
            }
            if isCombined {
                // A cast to the common type must not rename a column.
                for column in columns ?? [] where cursor.isWhole {
                    column.aliasPosition.map {
                        cursor.draft.insert(" AS \(column.name.quotedName)", before: $0)
                    }
                }
                columns = try columns?.map { try unified($0, isGrouped: removesDuplicates) }
            }
            try OrderReader(cursor: cursor, scope: inner, columns: columns ?? []).readOrder()
            try readLimits(in: scope)
            return columns?.map { column in
                var typed: OutputColumn = column
                if isCombined { typed.aliasPosition = nil }
                if column.type.base == .unknown { typed.type.base = .text }
                return typed
            }
        }
    }

    /// Returns a scope with the tables of `WITH`, if that follows.
    func readCommonTables() throws -> Scope {
        let scope = Scope(parent: outer)
        guard cursor.take("with") else { return scope }
        let isRecursive: Bool = cursor.take("recursive")
        repeat {
            let name: String = try cursor.name().lowercased()
            let names: [String] = cursor.key == "(" ? try cursor.nameList() : []
            try cursor.expect("as")
            _ = cursor.take("materialized") || cursor.take("not", "materialized")
            if ["insert", "update", "delete"].contains(cursor.peek()) {
                throw DialectError.unsupported("a change of rows in WITH", "use a transaction")
            }
            let columns: [OutputColumn]? = try cursor.parenthesized {
                try QueryReader(cursor: cursor, outer: scope).read(namesColumns: true) {
                    guard isRecursive else { return }
                    if cursor.isWhole, cursor.key == "union" { $0 = $0?.map(widened) }
                    scope.commonTables[name] = .some(try outline($0, named: names))
                }
            }
            scope.commonTables[name] = .some(try outline(columns, named: names))
        } while cursor.take(",")
        return scope
    }

    /// The first branch of a recursive query determines its types, so its decimals need room for the later rows. A column of `*` has no
    /// expression to cast, so `unified` refuses it if a later branch has more decimals.
    private func widened(_ column: OutputColumn) -> OutputColumn {
        guard column.type.is(.numeric), column.type.scale < ValueType.openScale,
            !column.sources.contains(where: \.range.isEmpty)
        else { return column }
        var wide: OutputColumn = column
        wide.type = .openNumeric
        wide.sources = column.sources.map { source in
            cursor.commit(
                source.replaced(
                    by: "CAST(\(cursor.sql(source)) AS \(wide.type.duckDBName ?? ""))",
                    as: wide.type))
        }
        return wide
    }

    /// Describes a query's result as a relation, whose first columns may have other names.
    func outline(_ columns: [OutputColumn]?, named names: [String]) throws -> RelationOutline? {
        guard let columns else { return nil }
        let all: [String] = names + columns.dropFirst(names.count).map(\.name)
        guard !cursor.isWhole || Set(all).count == Set(all.map { $0.lowercased() }).count else {
            throw DialectError.unsupported(
                "names of columns that differ only in case", "rename one")
        }
        return RelationOutline(columns: zip(all, columns).map { ($0, $1.type) })
    }

    private func branch(in scope: Scope, namesColumns: Bool) throws -> (
        columns: [OutputColumn]?, scope: Scope
    ) {
        let inner = Scope(parent: scope)
        switch cursor.key {
        case "(":
            return (
                try QueryReader(cursor: cursor, outer: scope).subquery(namesColumns: namesColumns),
                inner
            )
        case "values": return (try values(in: inner, namesColumns: namesColumns), inner)
        case "table":
            cursor.position += 1
            let all: [Operand]? = try FromReader(cursor: cursor, scope: inner).read().columns
            return (
                all?.map { OutputColumn(name: $0.label ?? "", type: $0.type, sources: [$0]) }, inner
            )
        default:
            return (
                try SelectReader(cursor: cursor, scope: inner).read(namesColumns: namesColumns),
                inner
            )
        }
    }

    private func values(in scope: Scope, namesColumns: Bool) throws -> [OutputColumn] {
        let start: Int = cursor.position
        var columns: [OutputColumn] = []
        try cursor.expect("values")
        repeat {
            let row: [Operand] = try cursor.parenthesized {
                try cursor.list { try ExpressionReader(cursor: cursor, scope: scope).read() }
            }
            for (index, value) in row.enumerated() {
                if index == columns.count {
                    let name: String = cursor.isWhole ? "column\(index + 1)" : "col\(index)"
                    columns.append(OutputColumn(name: name, type: .unknown, sources: []))
                }
                columns[index].sources.append(value)
            }
        } while cursor.take(",")
        columns = try columns.map { try unified($0, isGrouped: false) }
        if namesColumns, cursor.isWhole {
            cursor.draft.replace(start, with: "SELECT * FROM (VALUES")
            cursor.draft.insert(
                ") AS marble_values(\(columns.map(\.name).joined(separator: ", ")))",
                before: cursor.position)
        }
        return columns
    }

    private func unified(_ column: OutputColumn, isGrouped: Bool) throws -> OutputColumn {
        var result: OutputColumn = column
        let sources: [Operand] =
            isGrouped
            ? try column.sources.map { cursor.commit(try conversions.grouped($0)) } : column.sources
        result.type = try conversions.unify(sources)
        // The columns of `*` have no text in which a cast could keep their decimals.
        if cursor.isWhole, result.type.base == .numeric,
            sources.contains(where: {
                $0.range.isEmpty && $0.type.base == .numeric && $0.type.scale < result.type.scale
            })
        {
            throw DialectError.unsupported(
                "* in a set operation whose numbers have different scales", "list the columns")
        }
        result.sources = sources.map { source in
            var converted: Operand = source
            if !source.isLiteral { converted.type = result.type }
            return converted
        }
        return result
    }

    private func readLimits(in scope: Scope) throws {
        while true {
            if cursor.take("limit", "all") { continue }
            if cursor.take("limit") || cursor.take("offset") {
                _ = try ExpressionReader(cursor: cursor, scope: scope).read()
                _ = cursor.take("rows") || cursor.take("row")
            } else if cursor.take("fetch") {
                cursor.skip(to: ["(", "only", "ties"])
                if cursor.key == "(" { _ = try PrimaryReader(cursor: cursor, scope: scope).read() }
                cursor.skip(to: ["only", "ties"])
                guard cursor.take("only") || cursor.take("ties") else { throw cursor.unexpected }
            } else {
                // A later step refuses locking clauses.
                if cursor.key == "for" { cursor.skip(to: []) }
                return
            }
        }
    }
}
