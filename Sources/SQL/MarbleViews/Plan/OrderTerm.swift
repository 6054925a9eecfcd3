/// A term of `ORDER BY`.
struct OrderTerm {
    var sql: String
    let isDescending: Bool
    let hasNullsFirst: Bool

    init(_ sql: String, isDescending: Bool = false, hasNullsFirst: Bool = false) {
        (self.sql, self.isDescending, self.hasNullsFirst) = (sql, isDescending, hasNullsFirst)
    }

    /// Nil unless the text is a column, followed by a `Syntax.direction`.
    init?(parsing text: String) {
        var words = text.split(separator: " ")[...]
        sql = String(words.popFirst() ?? "")
        isDescending = words.first == "DESC"
        if isDescending { words.removeFirst() }
        hasNullsFirst = words == ["NULLS", "FIRST"]
        guard sql.isColumn, words.isEmpty || hasNullsFirst else { return nil }
    }

    fileprivate var arguments: String {
        "\(sql), '\(isDescending ? "DESC" : "ASC") NULLS \(hasNullsFirst ? "FIRST" : "LAST")'"
    }
}

extension [OrderTerm] {
    /// Bytes that compare as the terms do. No key begins with another, and without the final string a short one would be an integer.
    var sortKey: String { "create_sort_key(\((self + [OrderTerm("''")]).map(\.arguments).list))" }
}
