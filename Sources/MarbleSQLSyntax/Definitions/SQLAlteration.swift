internal import MarbleQuery

/// An `ALTER TABLE` of a column: `text` alters the temporary table.
package struct SQLAlteration: Sendable, Equatable {
    package var table: String
    package var ifExists: Bool
    package var text: String
    /// The `DEFAULT` expression of an added column, which later inserts also use. It isn't part of `text`.
    package var defaultValue: String?
    /// The column that has this default.
    var defaultColumn: String?
    /// Whether that default has another value for each row.
    var hasVolatileDefault = false
    /// Whether an added column is `NOT NULL`. That isn't part of `text` either.
    package var isRequired = false
    /// Set instead of `text` for a change of a default or a constraint.
    package var constraint: SQLConstraintChange?
    /// The name of an added primary key or check; empty if it has none.
    package var constraintName: String = ""
    /// Those of an added column.
    package var declarations: SQLDeclarations = SQLDeclarations()

    /// Whether the table's rows have to be copied.
    package var rebuildsTable: Bool {
        switch constraint {
        case .addPrimaryKey?, .dropPrimaryKey?, .addCheck?: true
        default: hasVolatileDefault || declarations.generatesValues
        }
    }

    /// The statements that alter the temporary table. A default is set separately, because DuckDB 1.5 expands `ADD COLUMN`
    /// with any default but a plain literal to several statements.
    package var steps: [String] {
        guard let defaultValue, let column = defaultColumn?.sqlName else { return [text] }
        return [
            text,
            "ALTER TABLE \(StatementTree.target) ALTER \(column) SET DEFAULT (\(defaultValue))",
        ]
            // A trial must not use up a value of a sequence.
            + (SequenceCall.arguments(in: defaultValue).isEmpty
                ? ["UPDATE \(StatementTree.target) SET \(column) = DEFAULT"] : [])
    }
}
