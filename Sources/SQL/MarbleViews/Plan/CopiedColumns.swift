/// Finds the columns of a view that copy a column of one table.
package enum CopiedColumns {
    /// The positions of the columns that have the traced value of the only row of the table on which their row depends.
    ///
    /// - Parameter sources: the names of such columns, for each source that depends on the table.
    /// - Returns: nil if the view doesn't depend on the table.
    package static func positions(in plan: ViewPlan, sources: [String: [String]]) -> [Int]? {
        var copies: [Set<Column>?] = []
        for own in plan.operators {
            let inputs = own.inputs.compactMap { copies[$0] }
            var found = inputs.first
            switch own.kind {
            case .source(let table, let names):
                found = sources[table].map { traced in
                    Set(names.filter { traced.contains($0.value) }.keys)
                }
            case .constant, .clock: break
            case .project(_, let definitions, _):
                for definition in definitions {
                    if let operand = definition.sql.castOperand,
                        inputs.first?.contains(operand) == true,
                        definition.sql.isColumn || plan.isExact(operand, definition.column)
                    {
                        found?.insert(definition.column)
                    } else {
                        found?.remove(definition.column)
                    }
                }
            case .union: for input in own.inputs { found?.formIntersection(copies[input] ?? []) }
            case .join: if inputs.count > 1 { found = [] }
            case .aggregate: found?.removeAll()
            case .window(let window):
                // A window without functions only stores its input in order.
                if !window.definitions.isEmpty || window.limit != nil { found?.removeAll() }
            }
            copies.append(found?.intersection(own.columns))
        }
        let columns = plan[plan.root].columns
        return copies[plan.root].map { found in
            columns.indices.filter { found.contains(columns[$0]) }
        }
    }
}
