/// A name in an expression that DuckDB's parser reads as a column. The table needn't have that column, as with `current_date`.
package struct ColumnReference: Sendable, Hashable {
    package var name: String
    /// Where the name begins among the expression's bytes.
    package var offset: Int

    package init(name: String, offset: Int) {
        self.name = name
        self.offset = offset
    }
}
