/// Finds the columns of a view that confine the effect of a table's rows.
///
/// Such a column has an expression of the table's columns. A row of the table affects only those rows of the view in which the column
/// has the row's value of that expression.
package enum ConfinedColumns {
    /// Each step that uses its input twice doubles an expression.
    private static let byteCountMax: Int = 16 << 10

    /// The expressions for the table itself, by column name.
    package static func expressions(ofTableWith columns: [String]) -> [String: String] {
        Dictionary(columns.map { ($0, $0.quotedName) }) { first, _ in first }
    }

    /// The expressions for a view, by column position.
    ///
    /// - Parameters:
    ///   - sources: the expressions by column name, for each source that depends on the table.
    ///   - onlyCopies: whether to omit computed columns, because they would be evaluated in another time zone.
    package static func expressions(
        in plan: ViewPlan, sources: [String: [String: String]], onlyCopies: Bool
    ) -> [Int: String] {
        // An operator that doesn't depend on the table has nil.
        var traced: [[Column: String]?] = []
        for own in plan.operators {
            let inputs: [[Column: String]] = own.inputs.compactMap { traced[$0] }
            var found: [Column: String]? = inputs.first
            switch own.kind {
            case .source(let table, let names):
                found = sources[table].map { known in names.compactMapValues { known[$0] } }
            case .constant, .clock: break
            case .project(_, let definitions, _):
                guard let input = inputs.first else { break }
                for definition in definitions {
                    found?[definition.column] = expression(
                        of: definition, over: input, in: plan, onlyCopies: onlyCopies)
                }
            case .union:
                found = found?.filter { column, sql in inputs.allSatisfy { $0[column] == sql } }
            case .join(let join):
                if traced[join.right] != nil, inputs.count > 1 || !join.isPlain { found = [:] }
            case .aggregate(_, let keys, _): found = found?.filter { keys.contains($0.key) }
            case .window(let window):
                guard !window.onlyArranges else { break }
                found = found?.filter { window.keys.contains($0.key) }
            }
            traced.append(found?.filter { own.columns.contains($0.key) })
        }
        var result: [Int: String] = [:]
        for (position, column) in plan[plan.root].columns.enumerated() {
            result[position] = traced[plan.root]?[column]
        }
        return result
    }

    private static func expression(
        of definition: Definition, over input: [Column: String], in plan: ViewPlan,
        onlyCopies: Bool
    ) -> String? {
        if let operand = definition.sql.castOperand, let copied = input[operand],
            definition.sql.isColumn || plan.type(of: operand) == plan.type(of: definition.column)
        {
            return copied
        }
        let used: [Column] = definition.sql.columns
        guard !onlyCopies, !definition.expands, !used.isEmpty,
            used.allSatisfy({ input[$0] != nil })
        else { return nil }
        let sql: String = definition.sql.substituting(input)
        return sql.utf8.count <= byteCountMax ? sql : nil
    }
}
