package import MarbleArrow
package import MarblePostgresValues
internal import MarbleSQLSyntax
internal import NIOCore

/// A statement whose parameters and result have PostgreSQL's types. Creating it runs nothing.
///
/// A parameter gets a cast only where its type can affect the result, so plain lookups and changes keep their shortcuts.
package struct TypedStatement: Sendable {
    /// The text that runs, in which the parameters that occur are numbered without gaps.
    package let sql: String
    /// A faster equivalent for values without backslashes; nil if there is none.
    private let plainSQL: String?
    package let parameterTypes: [UInt32]
    /// Empty for a statement without a result.
    package var schema: ArrowSchema
    /// Those that occur, with their positions among the client's values.
    private let parameters: [(position: Int, parameter: TypedParameter)]

    /// See `SQLTicket.jsonColumns`.
    package let jsonColumns: [Int]

    private let origin: SQLTicket.Origin
    private let assumed: AssumedTypes

    package init(_ written: String, declaredTypes: [UInt32], by translator: StatementTranslator)
        async throws
    {
        let session = translator.session
        let translation = try await DialectRun(translator: translator).translate(
            written, parameterTypes: declaredTypes)
        (jsonColumns, assumed) = (translation.jsonColumns, translation.assumed)
        func sites() async throws -> ValueSites {
            let (sites, edits) = try await LiteralTyping(translator: translator).edits(
                of: translation.text, of: written)
            return sites.editing(edits)
        }
        let uses = try ParameterUses(await sites(), declaredTypes: declaredTypes)
        origin = SQLTicket.Origin(text: written, notices: uses.notices)
        guard uses.positions.count <= ArrowLimits.columnCountMax else {
            throw WireError(
                .programLimitExceeded,
                "the statement has \(uses.positions.count) parameters, but the limit is \(ArrowLimits.columnCountMax); divide it, or pass an array"
            )
        }
        var ticket = SQLTicket(sql: uses.describedText, transaction: translator.transaction)
        ticket.origin = origin
        let prepared = try await session.prepare(ticket)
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
        for (position, parameter) in parameters {
            types[position] = parameter.oid
            guard session.caller.hasPostgresMeaning, uses.declared[position] == nil else {
                continue
            }
            guard ValueKind(parameter.field.leaf) == .json, parameter.field.dimensionCount <= 1
            else { continue }
            let isArray: Bool = parameter.field.dimensionCount == 1
            types[position] = isArray ? PostgresType.jsonb.arrayOID : PostgresType.jsonb.oid
        }
        parameterTypes = types
        schema = uses.schema(description?.schema ?? ArrowSchema([]))
    }

    /// Estimates the memory that `ticket` needs for a value of each parameter.
    package func byteCount(toConvert values: [ParameterValue]) -> Int {
        parameters.reduce(0) { $0 + 256 + $1.parameter.byteCount(toConvert: values[$1.position]) }
    }

    package func ticket(_ values: [ParameterValue], style: TextStyle) throws -> SQLTicket {
        var ticket = try bound(values, style: style)
        (ticket.origin, ticket.assumed) = (origin, assumed)
        return ticket
    }

    private func bound(_ values: [ParameterValue], style: TextStyle) throws -> SQLTicket {
        guard values.count == parameterTypes.count else {
            throw WireError(
                .protocolViolation,
                "bind message supplies \(values.count) parameters, but the prepared statement requires \(parameterTypes.count)"
            )
        }
        guard !parameters.isEmpty else { return SQLTicket(sql: sql) }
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
            return SQLTicket(sql: plainSQL, parameters: rows)
        }
        return SQLTicket(sql: sql, parameters: rows)
    }
}
