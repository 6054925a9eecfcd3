internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// A statement whose parameters and result have PostgreSQL's types. Creating it runs nothing.
///
/// A parameter gets a cast only where its type can affect the result, so plain lookups and changes keep their shortcuts.
struct TypedStatement: Sendable {
    /// The text that runs, in which the parameters that occur are numbered without gaps.
    let sql: String
    /// A faster equivalent for values without backslashes; nil if there is none.
    private let plainSQL: String?
    let parameterTypes: [UInt32]
    /// Empty for a statement without a result.
    let schema: ArrowSchema
    /// Those that occur, with their positions among the client's values.
    private let parameters: [(position: Int, parameter: TypedParameter)]

    init(sql: String, declaredTypes: [UInt32], session: SQLSession, transaction: String?)
        async throws
    {
        let literals = LiteralRewrite(session: session, transaction: transaction)
        let uses = try ParameterUses(
            await literals.parameterSites(in: sql), declaredTypes: declaredTypes)
        guard uses.positions.count <= ArrowLimits.columnCountMax else {
            throw WireError(
                .programLimitExceeded,
                "the statement has \(uses.positions.count) parameters, but the limit is \(ArrowLimits.columnCountMax); divide it, or pass an array"
            )
        }
        let prepared = try await session.prepare(
            SQLTicket(sql: uses.describedText, transaction: transaction))
        let description =
            prepared.returnsRows || !uses.positions.isEmpty
            ? try await session.describe(prepared) : nil
        let typed = uses.parameters(in: description?.parameterSchema.fields ?? [])
        parameters = Array(zip(uses.positions, typed))
        let text: String = uses.text(for: typed)
        self.sql = text
        // A cast of bytes to a string adds backslashes.
        let hasBytes: Bool = typed.contains { ValueKind($0.field.leaf) == .bytes }
        plainSQL = hasBytes ? nil : LikePatterns.forPlainParameters(text)
        var types = uses.declared.map { $0 ?? PostgresType.text.oid }
        for (position, parameter) in parameters { types[position] = parameter.oid }
        parameterTypes = types
        schema = CatalogRewrite.typed(uses.schema(description?.schema ?? ArrowSchema([])), of: sql)
    }

    /// Estimates the memory that `ticket` needs for a value of each parameter.
    func byteCount(toConvert values: [ParameterValue]) -> Int {
        parameters.reduce(0) { $0 + 256 + $1.parameter.byteCount(toConvert: values[$1.position]) }
    }

    func ticket(_ values: [ParameterValue], style: TextStyle, transaction: String?) throws
        -> SQLTicket
    {
        guard values.count == parameterTypes.count else {
            throw WireError(
                .protocolViolation,
                "bind message supplies \(values.count) parameters, but the prepared statement requires \(parameterTypes.count)"
            )
        }
        guard !parameters.isEmpty else { return SQLTicket(sql: sql, transaction: transaction) }
        let columns = try parameters.map { position, parameter in
            do { return try parameter.column(of: values[position], style: style) } catch var error
                as WireError
            {
                error.context = "parameter $\(position + 1)"
                throw error
            }
        }
        let rows = try ArrowRecordBatch(
            schema: ArrowSchema(columns.map { ArrowField("", $0.type) }), columns: columns)
        if let plainSQL, values.allSatisfy({ $0.bytes?.readableBytesView.contains(0x5C) != true }) {
            return SQLTicket(sql: plainSQL, parameters: rows, transaction: transaction)
        }
        return SQLTicket(sql: sql, parameters: rows, transaction: transaction)
    }
}
