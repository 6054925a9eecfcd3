/// Has the relations whose columns an expression can name.
final class Scope {
    /// A table, subquery or function in `FROM`.
    final class Relation {
        /// It is nil for a subquery without an alias.
        let name: String?
        /// It is nil if the columns are unknown.
        let outline: RelationOutline?
        /// These are the columns that expressions have named, in that order.
        var used: [String] = []
        /// The row of a function with one column is that column's value.
        var isFunction: Bool = false
        /// Whether an outer join can put nulls in the place of its row.
        var isOptional: Bool = false

        init(name: String?, outline: RelationOutline?) {
            (self.name, self.outline) = (name, outline)
        }

        /// DuckDB ignores the case of names, so a column with another spelling matches too.
        func column(_ name: String) -> (name: String, type: ValueType)? {
            outline?.columns.first { $0.name == name }
                ?? outline?.columns.first { $0.name.lowercased() == name.lowercased() }
        }

        func reference(to column: String) -> String {
            (name.map { $0.quotedName + "." } ?? "") + column.quotedName
        }

        /// Returns a reference to each column.
        var operands: [Operand] {
            (outline?.columns ?? []).map { name, type in
                var operand = Operand(
                    type, text: reference(to: name), form: .column(self, name: name))
                operand.label = name
                return operand
            }
        }
    }

    let parent: Scope?
    var relations: [Relation] = []
    var commonTables: [String: RelationOutline?] = [:]
    /// These are the names of the computed columns of the select list. DuckDB would prefer them to a relation's columns.
    var aliases: Set<String> = []

    init(parent: Scope?) { self.parent = parent }

    func relation(named name: String) -> Relation? {
        relations.last { $0.name?.lowercased() == name.lowercased() }
            ?? parent?.relation(named: name)
    }

    func relation(withColumn name: String) -> Relation? {
        relations.first { $0.column(name) != nil } ?? parent?.relation(withColumn: name)
    }

    /// Whether a name may belong to a relation whose columns are unknown.
    var isIncomplete: Bool {
        relations.contains { $0.outline == nil } || parent?.isIncomplete == true
    }

    func commonTable(named name: String) -> RelationOutline?? {
        commonTables[name.lowercased()] ?? parent?.commonTable(named: name)
    }
}
