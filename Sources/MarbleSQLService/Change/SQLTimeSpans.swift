internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

/// Spans of time in rows that DuckDB has made of a table's, as the table has them: DuckDB knows durations as intervals, and
/// counts their microseconds, where the table may count nanoseconds.
extension DatabaseState.TableOutline {
    /// Rows whose intervals are durations where the table has these.
    func withDurations(_ rows: ArrowRecordBatch) throws(FlightError) -> ArrowRecordBatch {
        var (fields, columns) = (rows.schema.fields, rows.columns)
        var isChanged = false
        for (position, field) in fields.enumerated() {
            guard field.type == .interval(.monthDayNano), let wanted = schema.index(of: field.name),
                case .duration = schema.fields[wanted].type
            else { continue }
            isChanged = true
            fields[position].type = .duration(.nanosecond)
            columns[position] = try Self.durations(columns[position], name: field.name)
        }
        return isChanged ? try .make(fields, columns, like: rows) : rows
    }

    private static func durations(
        _ intervals: ArrowArray, name: String
    ) throws(FlightError) -> ArrowArray {
        let builder = ArrowColumnBuilder(
            .duration(.nanosecond), expectedCount: intervals.length)
        for row in 0..<intervals.length {
            guard case .interval(let interval) = intervals.value(at: row) else {
                builder.appendNull()
                continue
            }
            let days = Int64(interval.days).multipliedReportingOverflow(by: 86_400_000_000_000)
            let sum = days.partialValue.addingReportingOverflow(interval.nanoseconds)
            guard interval.months == 0, !days.overflow, !sum.overflow else {
                throw FlightError(
                    .invalidArgument,
                    "column \"\(name)\" stores durations, which can't hold an interval with months or of more than 292 years; specify it in days or smaller units"
                )
            }
            builder.append(.int(sum.partialValue))
        }
        return builder.finish()
    }

    /// Whether the table has spans of time, whose nanoseconds DuckDB doesn't see.
    var hasNanoseconds: Bool { schema.fields.contains { $0.type.hasNanoseconds } }

    /// Whether rows of DuckDB with this schema have a key column in microseconds that the table has in nanoseconds.
    func losesKeyNanoseconds(in found: ArrowSchema) -> Bool {
        primaryKey.contains { name in
            guard let own = schema.index(of: name), let other = found.index(of: name) else {
                return false
            }
            return schema.fields[own].type.hasNanoseconds
                && !found.fields[other].type.isNanosecondInstant
        }
    }

    /// Throws if a key has nanoseconds, because DuckDB's rows would then name another key.
    func checkKeysAreMicroseconds(_ batch: ArrowRecordBatch) throws {
        for (field, column) in zip(batch.schema.fields, batch.columns)
        where field.type.hasNanoseconds {
            for row in 0..<column.length {
                guard case .int(let value) = column.value(at: row), value % 1000 != 0 else {
                    continue
                }
                throw FlightError(
                    .unimplemented,
                    "the key column \"\(field.name)\" has values with nanoseconds, which SQL rounds to microseconds; update or delete these rows with do_put"
                )
            }
        }
    }

    /// Throws if DuckDB would drop nanoseconds of a parameter that a column could store.
    func checkSpansAreMicroseconds(_ parameters: ArrowRecordBatch) throws(FlightError) {
        guard hasNanoseconds else { return }
        for position in parameters.columns.indices {
            for row in 0..<parameters.rowCount {
                let parameter = SQLParameter(position, row: row, of: parameters)
                guard parameter.isFinerThanInterval,
                    schema.fields.contains(where: { $0.type == parameter.field.type })
                else { continue }
                throw FlightError(
                    .invalidArgument,
                    "parameter \(position + 1) has nanoseconds, which this statement would lose because SQL's intervals count microseconds; round the value, or write the rows with do_put"
                )
            }
        }
    }

    /// Rows that have the nanoseconds of the stored ones that they replace, where spans are the same in microseconds.
    ///
    /// - Parameter find: returns the stored rows that some rows replace, and the positions of those that replace one.
    func withNanoseconds(
        _ rows: ArrowRecordBatch,
        _ find: (ArrowRecordBatch) async throws -> (rows: ArrowRecordBatch, found: [Int])
    ) async throws -> ArrowRecordBatch {
        var byteCountMax = Int.max
        let (stored, found) = try await find(rows)
        guard !found.isEmpty else { return rows }
        var (fields, columns) = (rows.schema.fields, rows.columns)
        for (position, field) in fields.enumerated() {
            guard let old = stored.schema.index(of: field.name),
                stored.schema.fields[old].type.hasNanoseconds, !field.type.isNanosecondInstant,
                let conversion = ArrowConversion(
                    from: field.type, to: stored.schema.fields[old].type)
            else { continue }
            let type = stored.schema.fields[old].type
            let new = try conversion.convert(
                columns[position], name: field.name, byteCountMax: &byteCountMax)
            let builder = ArrowColumnBuilder(type, expectedCount: new.length)
            var next = 0
            for row in 0..<new.length {
                let value = new.value(at: row)
                guard next < found.count, found[next] == row else {
                    builder.append(value)
                    continue
                }
                let before = stored.columns[old].value(at: next)
                builder.append(value.isSameMicrosecond(as: before) ? before : value)
                next += 1
            }
            fields[position].type = type
            columns[position] = builder.finish()
        }
        return try .make(fields, columns, like: rows)
    }
}

extension ArrowRecordBatch {
    fileprivate static func make(
        _ fields: [ArrowField], _ columns: [ArrowArray], like rows: ArrowRecordBatch
    ) throws(FlightError) -> ArrowRecordBatch {
        do throws(ArrowError) {
            return try ArrowRecordBatch(
                schema: ArrowSchema(fields, metadata: rows.schema.metadata), columns: columns)
        } catch { throw FlightError(.internal, error.message, cause: error) }
    }
}

extension ArrowType {
    fileprivate var hasNanoseconds: Bool {
        switch self {
        case .duration(.nanosecond), .interval(.monthDayNano): true
        default: isNanosecondInstant
        }
    }

    /// DuckDB 2.0 keeps the nanoseconds of this type, and 1.5 returns it in microseconds.
    fileprivate var isNanosecondInstant: Bool {
        if case .timestamp(.nanosecond, .some) = self { true } else { false }
    }
}

extension ArrowValue {
    fileprivate func isSameMicrosecond(as other: ArrowValue) -> Bool {
        switch (self, other) {
        case (.int(let value), .int(let other)):
            value.subtractingReportingOverflow(other).partialValue.magnitude < 1000
        case (.interval(let value), .interval(let other)):
            value.months == other.months && value.days == other.days
                && value.nanoseconds.subtractingReportingOverflow(other.nanoseconds).partialValue
                    .magnitude < 1000
        default: false
        }
    }
}
