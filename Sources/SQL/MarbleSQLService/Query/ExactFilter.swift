internal import MarbleArrow
internal import MarbleDB
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// The comparisons of a query for which a scan selects exactly the rows that DuckDB would, so that DuckDB needn't repeat them.
struct ExactFilter {
    /// In the syntax of a ticket's `where`; nil if there is no such comparison.
    let condition: String?
    /// The other conjuncts, which have no parameters.
    let remainder: [SQLTableQuery.Conjunct]

    /// Nil if DuckDB would need a parameter, or has to report that the wrong number was given.
    ///
    /// - Parameter timeZone: that of the session; nil for UTC.
    init?(
        of query: SQLTableQuery, _ parameters: ArrowRecordBatch?, on schema: ArrowSchema,
        timeZone: String?
    ) {
        let literals = query.conjuncts.flatMap { $0.comparison?.values ?? [] }
        guard parameters?.rowCount ?? 1 == 1, literals.takes(parameters) else { return nil }
        var (conditions, remainder): ([String], [SQLTableQuery.Conjunct]) = ([], [])
        for conjunct in query.conjuncts {
            let text = conjunct.comparison.flatMap {
                Self.text(of: $0, parameters, on: schema, isInUTC: timeZone == nil)
            }
            if let text {
                conditions.append(text)
            } else if conjunct.comparison?.values.takes(nil) == false {
                return nil
            } else {
                remainder.append(conjunct)
            }
        }
        condition = conditions.isEmpty ? nil : conditions.joined(separator: " and ")
        self.remainder = remainder
    }

    private static func text(
        of comparison: SQLTableQuery.Comparison, _ parameters: ArrowRecordBatch?,
        on schema: ArrowSchema, isInUTC: Bool
    ) -> String? {
        let name = comparison.column.sqlKey
        // DuckDB fails for some values that an enum or a JSON text can't have, where a scan finds no row.
        guard let field = schema.fields.first(where: { $0.name.sqlKey == name }),
            field.extensionName == nil && field.declaredType == nil || field.declaredType == .uuid,
            case let constants = comparison.values.compactMap({
                constant($0, parameters, for: field.type, isInUTC: isInUTC)
            }), constants.count == comparison.values.count
        else { return nil }
        return ScanComparison(column: field.name, kind: comparison.kind, constants: constants)
            .text(for: field)
    }

    private static func constant(
        _ literal: SQLLiteral, _ parameters: ArrowRecordBatch?, for type: ArrowType, isInUTC: Bool
    ) -> SQLConstant? {
        var constant: SQLConstant?
        switch literal {
        case .integer(let number): constant = .number(String(number))
        case .text(let text): constant = .text(text)
        case .bool(let value): constant = .bool(value)
        case .null, .number: return nil
        case .parameter(let position):
            guard let column = parameters?.columns[position] else { return nil }
            if let time = time(in: column, for: type) { return time }
            constant = SQLConstant(column)
        }
        switch (constant, type) {
        // DuckDB may round a constant for these types, or fail because it is out of their range.
        case (_, .decimal128), (_, .float64), (_, .timestamp(.nanosecond, _)): return nil
        case (.text(let text), .timestamp(.microsecond, _?)) where text.utf8.count >= 20:
            // The form that dashboards send, `2026-01-31T12:00:00Z`, means the same in every zone.
            var bytes = Array(text.utf8)
            guard bytes[10] == UInt8(ascii: "T"), bytes.popLast() == UInt8(ascii: "Z") else {
                return isInUTC ? constant : nil
            }
            bytes[10] = UInt8(ascii: " ")
            return .text(String(decoding: bytes, as: UTF8.self))
        case (_, .timestamp(_, _?)): return isInUTC ? constant : nil
        default: return constant
        }
    }

    /// The value of a parameter that is a date or a timestamp like the column; nil for any other.
    private static func time(in parameter: ArrowArray, for type: ArrowType) -> SQLConstant? {
        guard case .int(let count) = parameter.value(at: 0) else { return nil }
        switch (parameter.type, type) {
        case (.date32, .date32): return .date(ArrowValueText.text(.int(count), .date32))
        case (.timestamp(.microsecond, let given), .timestamp(.microsecond, let stored))
        where (given == nil) == (stored == nil):
            return .timestamp(
                ArrowValueText.text(.int(count), .timestamp(.microsecond, timezone: nil)))
        default: return nil
        }
    }
}
