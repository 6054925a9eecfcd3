/// The expression of a `CHECK`, with the references that DuckDB's parser has found in it.
///
/// Replicas have no parser. They rename a column in an expression by a fixed rule on its tokens, `RowExpression.renaming`. This
/// type compares that rule with the parser before a command is proposed.
struct ParsedCheck {
    private let expression: RowExpression
    /// In the order of the text.
    private let references: [ColumnReference]
    /// The tokens that are references. Nil if a reference isn't a whole token, as next to a non-ASCII space.
    private let positions: Set<Int>?

    init(_ expression: RowExpression, references: [ColumnReference]) {
        self.expression = expression
        self.references = Set(references).sorted { $0.offset < $1.offset }
        let tokens = [Int: Int](
            uniqueKeysWithValues: zip(expression.ranges.map(\.lowerBound), 0...))
        let found: [Int] = references.compactMap { reference in
            guard let position = tokens[reference.offset],
                expression.name(at: position)?.caseFolded == reference.name.caseFolded
            else { return nil }
            return position
        }
        positions = found.count == references.count ? Set(found) : nil
    }

    /// The columns that it refers to, in the order of their first use.
    func columns(among names: [String]) -> [String] {
        var seen: Set<Int> = []
        return references.compactMap { RowExpression.index(of: $0.name, among: names) }
            .filter { seen.insert($0).inserted }.map { names[$0] }
    }

    /// The text in a spelling in which replicas recognize every reference to some columns: in quotes where the name is also a
    /// keyword, and in parentheses where its neighbors are ambiguous.
    func spelledOut(for columns: [String]) -> String {
        func missed(in text: RowExpression) -> [(position: Int, column: String)] {
            (positions ?? []).sorted().compactMap { position in
                guard text.column(at: position, among: columns) == nil else { return nil }
                return column(at: position, among: columns).map { (position, columns[$0]) }
            }
        }
        let text: String = expression.text(
            replacing: missed(in: expression).map { ($0, RowExpression.quoted($1)) })
        guard let quoted = try? RowExpression(text), quoted.tokens.count == expression.tokens.count
        else { return expression.text(replacing: []) }
        return quoted.text(
            replacing: missed(in: quoted).map { ($0, "(\(RowExpression.quoted($1)))") })
    }

    /// Whether another expression differs only in the names of its columns.
    ///
    /// - Parameter newColumns: the new name of each of `columns`.
    func isRenamed(as other: ParsedCheck, from columns: [String], to newColumns: [String]) -> Bool {
        guard let positions, positions == other.positions,
            expression.tokens.count == other.expression.tokens.count
        else { return false }
        return expression.tokens.indices.allSatisfy { position in
            let old: Int? = column(at: position, among: columns)
            return old == other.column(at: position, among: newColumns)
                && (old != nil || expression.token(position) == other.expression.token(position))
        }
    }

    /// The index of the column that a token refers to; nil for any other token.
    private func column(at position: Int, among names: [String]) -> Int? {
        guard positions?.contains(position) == true else { return nil }
        return expression.name(at: position).flatMap { RowExpression.index(of: $0, among: names) }
    }
}
