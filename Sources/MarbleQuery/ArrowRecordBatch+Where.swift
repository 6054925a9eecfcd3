public import MarbleArrow

extension ArrowRecordBatch {
    /// What the values of dictionaries may take that a condition looks at: few numbers can stand for many long texts.
    private static let decodedByteCountMax = 2 << 30

    /// The rows that meet a condition in SQL's syntax, the same ones as in a table:
    ///
    /// ```swift
    /// let some = try trades.filter(where: "price > ? and name like 'A%'", [100])
    /// ```
    ///
    /// These are the rows for which the condition is true: neither false nor null.
    /// - Parameters:
    ///   - condition: Comparisons of columns and values, with `and`, `or` and `not` between them; `docs/reference/conditions.md` has
    ///     all that can be said.
    ///   - parameters: The values of the condition's `?`: booleans, numbers, texts, dates, `Data`, `UUID`.
    /// - Throws: `invalidArgument` for a condition that can't be read, or that doesn't fit the columns. The message names
    ///   the character at which that begins.
    public func filter(
        where condition: String, _ parameters: [any Encodable & Sendable] = []
    ) throws(ArrowError) -> ArrowRecordBatch {
        var values: [QueryParameter] = []
        for (index, parameter) in parameters.enumerated() {
            values.append(try QueryParameter(parameter, number: index + 1))
        }
        let test = try Self.test(condition, values, schema.withoutDictionaries)
        guard schema.hasDictionaries else { return try filter(bits: test.select(in: self).words) }
        // Tables have the values of dictionaries, and no numbers for them.
        let plain = try select(test.columns)
            .decodingDictionaries(byteCountMax: Self.decodedByteCountMax)
        let rows = try Self.test(condition, values, plain.schema).select(in: plain)
        return try filter(bits: rows.words)
    }

    private static func test(
        _ condition: String, _ parameters: [QueryParameter], _ schema: ArrowSchema
    ) throws(ArrowError) -> RowCondition {
        do throws(QueryError) {
            return try RowCondition(condition, parameters: parameters, schema: schema)
        } catch {
            throw ArrowError(.invalidArgument, "where: \(error.message)")
        }
    }
}
