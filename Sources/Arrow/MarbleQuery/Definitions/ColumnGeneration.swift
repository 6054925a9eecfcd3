package import MarbleArrow

/// `GENERATED ALWAYS AS (…)`, as a column's metadata has it.
package struct ColumnGeneration: Codable, Sendable, Equatable {
    /// In DuckDB's dialect.
    package var expression: String
    /// The only columns that the expression can refer to.
    package var columns: [String]

    package static let metadataKey: String = "marble.generated"

    package init(expression: String, columns: [String]) {
        (self.expression, self.columns) = (expression, columns)
    }
}

extension ArrowField {
    /// Nil also if the metadata is malformed.
    package var generation: ColumnGeneration? {
        get { metadata[ColumnGeneration.metadataKey].flatMap(ColumnGeneration.init(jsonText:)) }
        set { metadata[ColumnGeneration.metadataKey] = newValue?.jsonText }
    }
}

extension ArrowSchema {
    package var generatedFields: [ArrowField] { fields.filter { $0.generation != nil } }

    /// The names of the generated columns, and of those that they are computed from.
    package var generationColumns: [String] {
        fields.flatMap { field in field.generation.map { [field.name] + $0.columns } ?? [] }
    }
}
