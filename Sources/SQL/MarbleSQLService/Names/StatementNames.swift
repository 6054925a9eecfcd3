internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// What the SQL process needs to know about the names in a statement, and what its answers need to show the client's.
struct StatementNames: Sendable {
    /// With stored names in their queries. Each follows the views that it reads.
    var views: [SQLView] = []
    /// The other stored names that it and its views read, which needn't exist.
    var tables: [String] = []
    /// The table whose columns it defines. That table's schema is searched first for their types.
    var typeOwner: String?
    var spellings = SQLSpellings()
    /// The client's text, which errors quote; nil unless it is a query or a change of rows.
    var written: String?
    /// Whether DuckDB may evaluate the defaults of a table.
    var isInsert: Bool = false

    var viewByteCount: Int { views.reduce(0) { $0 + $1.query.utf8.count } }

    /// The client's line that an error is about, if that is known.
    ///
    /// - Parameter original: the text that `written` was translated from.
    func excerpt(for error: FlightError, in original: String?) -> String? {
        guard let place = (error.cause as? SQLDiagnosis)?.place,
            !place.isOfEvaluation || views.isEmpty && !isInsert
        else { return nil }
        return written.flatMap { place.excerpt(of: original ?? $0) }
    }

    /// A result's columns, with the client's names of tables in their own.
    func respelled(_ schema: ArrowSchema) -> ArrowSchema {
        guard !spellings.isEmpty else { return schema }
        let fields: [ArrowField] = schema.fields.map { field in
            var field: ArrowField = field
            field.name = spellings.restored(field.name)
            return field
        }
        return ArrowSchema(fields, metadata: schema.metadata)
    }

    /// The same for the first message of a result.
    func respelled(schemaMessage data: FlightData) throws -> FlightData {
        guard !spellings.isEmpty else { return data }
        var decoder = FlightBatchDecoder(validation: .structure)
        _ = try decoder.decode(data)
        guard let schema = decoder.schema, case let own = respelled(schema), own != schema else {
            return data
        }
        return FlightData(schema: own)
    }
}
