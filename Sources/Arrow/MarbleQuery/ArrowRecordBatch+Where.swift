public import MarbleArrow

extension ArrowRecordBatch {
    /// What the values of dictionaries may take that a condition looks at: few numbers can stand for many long texts.
    private static let decodedByteCountMax = 2 << 30

    /// Returns the rows that satisfy a condition in SQL syntax, with the same semantics as in a
    /// database table.
    ///
    /// ```swift
    /// let some = try trades.filter(where: "price > ? and name like 'A%'", [100])
    /// ```
    ///
    /// A row is included only if the condition is true, not if it is false or null.
    /// - Parameters:
    ///   - condition: Comparisons of columns and values, combined with `and`, `or` and `not`.
    ///     `docs/reference/conditions.md` has the full syntax.
    ///   - parameters: The values for the condition's `?` placeholders: booleans, numbers, strings,
    ///     dates, `Data` or `UUID`.
    /// - Throws: `invalidArgument` if the condition cannot be parsed or does not match the columns.
    ///   The message reports the character position of the error.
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
