internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess

/// Spans of time in rows that DuckDB has made of a table's, as the table has them: DuckDB knows durations as intervals, and
/// counts their microseconds, where the table may count nanoseconds.
extension ArrowField {
    /// Durations in place of intervals, if this column has durations.
    func durations(_ intervals: ArrowArray) throws(FlightError) -> ArrowArray {
        guard intervals.type == .interval(.monthDayNano), case .duration = type else {
            return intervals
        }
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

    /// Values with the nanoseconds of the stored ones that they replace, where both are the same in microseconds.
    func restoringNanoseconds(_ values: ArrowArray, before: (_ row: Int) -> ArrowValue?) throws
        -> ArrowArray
    {
        guard type.hasNanoseconds, !values.type.isNanosecondInstant else { return values }
        let new: ArrowArray = try converted(values)
        let builder = ArrowColumnBuilder(type, expectedCount: new.length)
        for row in 0..<new.length {
            let (value, old): (ArrowValue, ArrowValue) = (new.value(at: row), before(row) ?? .null)
            builder.append(value.isSameMicrosecond(as: old) ? old : value)
        }
        return builder.finish()
    }
}

extension DatabaseState.TableOutline {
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
        guard schema.fields.contains(where: \.type.hasNanoseconds) else { return }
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
