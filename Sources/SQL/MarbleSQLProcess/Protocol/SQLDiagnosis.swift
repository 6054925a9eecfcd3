package import MarbleSQLSyntax

/// What is known about an error in a statement beyond its reason. On the node, it is the error's cause.
package struct SQLDiagnosis: Error, Codable {
    /// The distinctions that a SQLSTATE makes, and a reason doesn't.
    package enum Condition: String, Sendable, Codable {
        case undefinedColumn, undefinedFunction, undefinedType, undefinedAlias, undefinedSavepoint
        case undefinedSchema, undefinedSetting
        case ambiguousColumn, duplicateColumn, grouping, unbound
        case numberOutOfRange, malformedTime, timeOutOfRange, cardinality
        case invalidInput, impossibleCast
    }

    package var condition: Condition?
    package var place: SQLErrorPlace?

    package init(_ condition: Condition?) { self.condition = condition }
}
