/// Has the relations whose columns an expression can name.
final class Scope {
    /// A table, subquery or function in `FROM`.
    final class Relation {
        /// It is nil for a subquery without an alias.
        let name: String?
        /// It is nil if the columns are unknown.
        let outline: RelationOutline?
        /// These are the columns that expressions have named.
        var used: Set<String> = []
        /// The row of a function with one column is that column's value.
        var isFunction: Bool = false
        /// Whether an outer join can put nulls in the place of its row.
        var isOptional: Bool = false

        /// This has the position of each column by its name, and else by its name in lowercase.
        private lazy var positions: [String: Int] = {
            let names = (outline?.columns ?? []).enumerated().map { ($1.name, $0) }
            return Dictionary(names + names.map { ($0.lowercased(), $1) }) { first, _ in first }
        }()

        init(name: String?, outline: RelationOutline?) {
            (self.name, self.outline) = (name, outline)
        }

        /// DuckDB ignores the case of names, so a column with another spelling matches too.
        func column(_ name: String) -> (name: String, type: ValueType)? {
            (positions[name] ?? positions[name.lowercased()]).flatMap { outline?.columns[$0] }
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

    /// Returns the scope of a lambda's body.
    func hiding(_ variables: [String]) -> Scope {
        let inner = Scope(parent: self)
        let outline = RelationOutline(columns: variables.map { ($0, .other) })
        inner.relations = [Relation(name: nil, outline: outline)]
        return inner
    }

    func relation(named name: String) -> Relation? {
        relations.last { $0.name?.lowercased() == name.lowercased() }
            ?? parent?.relation(named: name)
    }

    /// A relation with unknown columns may hide those of the outer queries.
    func relation(withColumn name: String) -> Relation? {
        if let own = relations.first(where: { $0.column(name) != nil }) { return own }
        return relations.contains { $0.outline == nil } ? nil : parent?.relation(withColumn: name)
    }

    /// Whether a name may belong to a relation whose columns are unknown.
    var isIncomplete: Bool {
        relations.contains { $0.outline == nil } || parent?.isIncomplete == true
    }

    func commonTable(named name: String) -> RelationOutline?? {
        commonTables[name.lowercased()] ?? parent?.commonTable(named: name)
    }
}
