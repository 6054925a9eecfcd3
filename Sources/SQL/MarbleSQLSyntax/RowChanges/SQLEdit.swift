/// An `UPDATE`, `DELETE` or `MERGE`: a selection of rows, and the clauses that change them.
package struct SQLEdit: Sendable, Equatable {
    /// The value is nil for `DEFAULT`.
    package typealias Assignment = (column: String, value: SQLText?)

    /// The rows to which a clause applies, named as in a `MERGE`.
    package enum Match: String, Sendable, CaseIterable {
        case matched = "WHEN MATCHED"
        case sourceOnly = "WHEN NOT MATCHED"
        case targetOnly = "WHEN NOT MATCHED BY SOURCE"
    }

    /// The values that a clause gives to columns.
    package enum Values: Sendable, Equatable {
        /// Nil stands for all columns, and for `DEFAULT`.
        case listed(columns: [String]?, expressions: [SQLText?])
        /// The source's columns.
        case byPosition, byName
    }

    package enum Action: Sendable, Equatable {
        case update(Values)
        case insert(Values)
        case delete
        case nothing
        case error(message: String?)

        /// Nil if it writes no row.
        package var values: Values? {
            switch self {
            case .update(let values), .insert(let values): values
            case .delete, .nothing, .error: nil
            }
        }

        /// What follows `SET`.
        var assignments: [Assignment] {
            guard case .update(.listed(let columns?, let expressions)) = self else { return [] }
            return zip(columns, expressions).map { ($0, $1) }
        }

        /// Whether it removes the table's row.
        package var removesRow: Bool {
            switch self {
            case .update, .delete: true
            case .insert, .nothing, .error: false
            }
        }
    }

    package struct Clause: Sendable, Equatable {
        package var match: Match = .matched
        package var condition: String?
        package var action: Action
    }

    /// What follows `USING` in a `MERGE`.
    package struct Source: Sendable, Equatable {
        package var text: String
        /// The name that qualifies its columns; nil if it may have several.
        package var alias: String?
        /// `ON (…)` or `USING (…)`.
        package var join: String
        /// The highest number of a parameter up to its end.
        package var parameterCount: Int
    }

    /// How the rows are selected.
    package enum Selection: Sendable, Equatable {
        /// What follows `FROM` or `USING`, and what follows `WHERE`.
        case filter(joined: SQLText?, condition: SQLText?)
        /// All parameters of the statement have numbers.
        case merge(Source)
    }

    package var table: String
    /// What the statement's expressions call the table.
    package var alias: String
    /// The table and its alias, for a `FROM` clause.
    package var target: String
    /// The statement's `WITH` and a space, or nothing.
    package var prefix: String
    package var selection: Selection
    /// An `UPDATE` or `DELETE` has one, without a condition.
    package var clauses: [Clause]
    package var returning: SQLText?
    /// Everything between the table and `RETURNING`.
    var body: SQLText?
    /// The alias without quotes, if an expression may use it for the whole row. `hideRowIdentity` sets it.
    package var rowName: String?

    package var isMerge: Bool { if case .merge = selection { true } else { false } }
    package var isJoined: Bool { if case .filter(nil, _) = selection { false } else { true } }

    /// Those of an `UPDATE`.
    package var assignments: [Assignment] { isMerge ? [] : clauses[0].action.assignments }

    /// The condition of a statement without `WITH`, further tables and `RETURNING`.
    var plainCondition: SQLText? {
        // Only DuckDB knows whether a word without quotes can be an alias.
        guard alias.utf8.first == UInt8(ascii: "\""), prefix.isEmpty, returning == nil,
            case .filter(nil, let condition) = selection
        else {
            return nil
        }
        return condition
    }

    /// What follows the table in a query for the rows of an `UPDATE` or `DELETE`. Of several matches of a row, the first counts.
    ///
    /// - Parameter identity: expressions that tell the table's rows apart.
    package func filter(identity: String) -> String {
        guard case .filter(let joined, let condition) = selection else { return "" }
        let filter = condition.map { " WHERE \($0)" } ?? ""
        return joined.map {
            ", \($0)\(filter) QUALIFY row_number() OVER (PARTITION BY \(identity)) = 1"
        } ?? filter
    }
}

extension SQLEdit {
    /// A change of all rows of a table.
    package init(table: String, alias: String? = nil, _ actions: [Action]) {
        self.init(
            table: table, alias: alias ?? table.sqlName, target: table.sqlName, prefix: "",
            selection: .filter(joined: nil, condition: nil),
            clauses: actions.map {
                Clause(match: $0.removesRow ? .matched : .sourceOnly, action: $0)
            })
    }

    /// Keeps the columns that identify rows out of the statement's sight, by qualifying the stars of `RETURNING`.
    package mutating func hideRowIdentity() throws(SQLError) {
        guard let tokens = body?.whole, let body = body?.range else { return }
        let (list, subqueries) = (returning?.range ?? 0..<0, tokens.subqueries)
        func isColumns(_ position: Int) -> Bool {
            tokens.isWord(position, "COLUMNS") && tokens.isSymbol(position + 1, "(")
                && !subqueries.contains { $0.contains(position) }
        }
        guard !body.contains(where: isColumns) else {
            throw .syntax("COLUMNS can't select or compute the rows of a change; name the columns")
        }
        guard !list.contains(where: { isColumns($0) && !tokens.isSymbol($0 + 2, "*") }) else {
            throw .unsupported(
                "RETURNING with a pattern or list in COLUMNS", "name the columns, or use COLUMNS(*)"
            )
        }
        let name = alias.unquotedName
        let isRowUsed: Bool = body.contains {
            tokens.name($0)?.sqlKey == name.sqlKey && !tokens.isSymbol($0 - 1, ".")
                && !tokens.isSymbol($0 + 1, ".") && !tokens.isSymbol($0 + 1, "(")
        }
        rowName = isRowUsed ? name : nil
        guard !list.isEmpty else { return }
        let stars = list.filter { position in
            let isArgument: Bool =
                tokens.isSymbol(position - 1, "(") && list.contains(position - 2)
                && tokens.isIdentifier(position - 2) && !isColumns(position - 2)
            return tokens.isStar(position) && !isArgument && !isColumns(position + 1)
                && !tokens.isSymbol(position - 1, ".")
                && !subqueries.contains { $0.contains(position) }
        }.map { $0 - list.lowerBound }
        returning = SQLText(
            tokens[list].tokens.replacing(stars.map { ($0..<$0 + 1, "\(alias).*") }))
    }
}
