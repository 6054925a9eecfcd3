internal import MarbleFlight

/// A statement that removes rows and adds others: a `MERGE`, an `UPDATE` of key columns, or an `UPDATE` or `DELETE` of a table
/// without a primary key. Expressions are kept as they are written.
package struct SQLEdit: Sendable, Equatable {
    /// The rows to which a clause applies, named as in a `MERGE`.
    package enum Match: String, Sendable, CaseIterable {
        case matched = "WHEN MATCHED"
        case sourceOnly = "WHEN NOT MATCHED"
        case targetOnly = "WHEN NOT MATCHED BY SOURCE"
    }

    /// The values that a clause gives to columns.
    package enum Values: Sendable, Equatable {
        /// Nil stands for all columns, and for `DEFAULT`.
        case listed(columns: [String]?, expressions: [String?])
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
        /// What follows the table in a `FROM` clause: further tables after a comma, and `WHERE`.
        case filter(String, isJoined: Bool)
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
    /// What is wanted of the changed rows. Its stars are qualified with the alias.
    package var returning: String?
    /// The alias without quotes, if an expression may use it for the whole row.
    package var rowName: String?

    package var isMerge: Bool { if case .merge = selection { true } else { false } }
}

extension SQLEdit {
    /// Keeps the columns that identify rows out of the statement's sight.
    ///
    /// - Parameters:
    ///   - body: the tokens between the table and `RETURNING`.
    ///   - list: those after `RETURNING`.
    mutating func hideRowIdentity(in tokens: SQLTokens, body: Range<Int>, list: Range<Int>)
        throws(FlightError)
    {
        let subqueries: [Range<Int>] = tokens.subqueries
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
        let name: String? = SQLTokens(alias).name(0)
        let isRowUsed: Bool = body.contains {
            tokens.name($0)?.sqlKey == name?.sqlKey && !tokens.isSymbol($0 - 1, ".")
                && !tokens.isSymbol($0 + 1, ".") && !tokens.isSymbol($0 + 1, "(")
        }
        rowName = isRowUsed ? name : nil
        guard !list.isEmpty else { return }
        let starts = Set(tokens.items(list).map(\.lowerBound))
        returning = tokens.text(list) { position in
            let isUnpacking: Bool = isColumns(position + 1)
            let isStar: Bool = starts.contains(position) && !isUnpacking || isColumns(position - 2)
            return isStar && tokens.isSymbol(position, "*") ? "\(alias).*" : nil
        }
    }
}
