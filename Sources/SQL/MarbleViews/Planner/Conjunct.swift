/// A condition, and what joins and rankings can make of it.
struct Conjunct {
    var sql: String
    var equality: (left: String, right: String, matchesNulls: Bool)?
    /// It is false if the column is larger. An exact bound is true for every rank up to that.
    var bound: (column: Column, maximum: Int, isExact: Bool)?
    var inequality: (left: String, sign: Comparison.Sign, right: String)?
    /// What it implies for one column, given another.
    var ranges: [Bounds] = []

    /// The same condition of other columns.
    func renaming(_ names: [Column: Column]) -> Conjunct {
        Conjunct(
            sql: sql.substituting(names),
            equality: equality.map {
                ($0.left.substituting(names), $0.right.substituting(names), $0.matchesNulls)
            },
            ranges: ranges.map {
                Bounds(
                    column: $0.column.substituting(names), low: $0.low?.substituting(names),
                    high: $0.high?.substituting(names))
            })
    }

    static func equal(_ left: String, _ right: String, matchesNulls: Bool = false) -> Conjunct {
        Conjunct(
            sql: "(\(left)) \(matchesNulls ? "IS NOT DISTINCT FROM" : "=") (\(right))",
            equality: (left, right, matchesNulls))
    }
}
