package import MarbleArrow

/// What a column's metadata says to drivers, by the keys of Flight SQL.
package enum FlightSQLColumn {
    package static let precision = "ARROW:FLIGHT:SQL:PRECISION"
    package static let scale = "ARROW:FLIGHT:SQL:SCALE"

    /// A schema without it, for tables.
    package static func removed(from schema: ArrowSchema) -> ArrowSchema {
        ArrowSchema(
            schema.fields.map { field in
                var field = field
                for key in [precision, scale] { field.metadata[key] = nil }
                return field
            }, metadata: schema.metadata)
    }
}
