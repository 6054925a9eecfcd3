package import MarbleQuery

/// An `ALTER TABLE`.
package struct SQLAlteration: Sendable, Equatable {
    /// The name of an added constraint is empty if the statement has none.
    package enum Action: Sendable, Equatable {
        case rename(to: String)
        /// An ordinary table becomes partitioned.
        case partition(SQLPartitionKey)
        /// Options are set or reset.
        case options([SQLTableOption])
        case column(ColumnChange)
        case retype(SQLRetyping)
        /// The expression is nil for `DROP DEFAULT`.
        case setDefault(column: String, SQLText?)
        case setNullable(column: String, Bool)
        case identity(column: String, IdentityChange)
        case addPrimaryKey([String], name: String)
        case addUnique([String], name: String)
        case addCheck(SQLText, name: String)
        case addForeignKey(ForeignKey)
        case dropConstraint(String, ifExists: Bool, isCascading: Bool)
    }

    /// A column is added, dropped or renamed.
    package struct ColumnChange: Sendable, Equatable {
        /// What follows the table's name, without the declarations, `DEFAULT` and `NOT NULL`.
        package var action: SQLText
        /// The name of an added column.
        package var name: String?
        package var defaultValue: SQLText?
        /// Whether an added column is `NOT NULL`.
        package var isRequired: Bool
        package var declarations: SQLDeclarations
        /// Whether it is `DROP WATERMARK`, which may also mean a column with that name.
        package var dropsWatermark: Bool = false
    }

    package enum IdentityChange: Sendable, Equatable {
        case add(ColumnIdentity)
        case drop(ifExists: Bool)
        case restart(Int64?)
        case setAlways(Bool)
    }

    package var table: String
    package var ifExists: Bool
    package var action: Action
}
