/// What identifies the rows of an operator. Values are compared as by `GROUP BY`, so a null equals a null.
struct Uniqueness {
    /// No two rows agree in all columns of a key. The preferred key comes first.
    var keys: [Set<Column>] = []
    /// Disjoint sets of columns that are equal in every row.
    var equalities: [Set<Column>] = []
    /// The literal that a column equals in every row.
    var constants: [Column: String] = [:]

    /// Each join can multiply the number of keys.
    private static let keyCountMax: Int = 16

    /// A column and those that equal it.
    func equals(of column: Column) -> Set<Column> {
        equalities.first { $0.contains(column) } ?? [column]
    }

    mutating func equate(_ one: Column, _ other: Column) {
        let merged = equals(of: one).union(equals(of: other))
        equalities = equalities.filter { $0.isDisjoint(with: merged) } + [merged]
    }

    /// What remains true of some columns. Its keys have no constants, and only the first of equal columns.
    func restricted(to columns: [Column]) -> Uniqueness {
        func constant(_ column: Column) -> String? {
            equals(of: column).compactMap { constants[$0] }.min()
        }
        var result = Uniqueness()
        result.equalities = equalities.map { $0.intersection(columns) }.filter { $0.count > 1 }
        for column in columns { result.constants[column] = constant(column) }
        let candidates = keys.compactMap { key -> Set<Column>? in
            let needed = key.filter { constant($0) == nil }
            let found = needed.compactMap { columns.first(where: equals(of: $0).contains) }
            return found.count == needed.count ? Set(found) : nil
        }
        for key in candidates
        where result.keys.count < Self.keyCountMax && !result.keys.contains(key)
            && !candidates.contains(where: { $0.isStrictSubset(of: key) })
        {
            result.keys.append(key)
        }
        return result
    }
}
