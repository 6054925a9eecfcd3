internal import MarbleArrow

/// Selects the rows of a target whose retention column is before a time, by the rules of expiry.
struct RetentionCutoff: Equatable {
    let column: String
    private let type: ValueType
    /// In the column's unit: days or microseconds.
    private let value: Int64

    private static let microsecondsPerDay: Int64 = 86_400_000_000

    /// Nil without a time, or if the target has no retention.
    ///
    /// - Parameter column: replaces the retention column of the target's options.
    init?(of target: TargetTable, column: String? = nil, microseconds: Int64?) {
        guard let microseconds, let column = column ?? target.options["retention_column"],
            let position = target.position(of: column), let type = target.types[position]
        else { return nil }
        self.column = column
        self.type = type
        let days = microseconds.quotientAndRemainder(dividingBy: Self.microsecondsPerDay)
        value = type == .date ? days.quotient - (days.remainder < 0 ? 1 : 0) : microseconds
    }

    /// The selection in SQL.
    var condition: String {
        let limit =
            switch type {
            case .date: "DATE '1970-01-01' + (\(value))"
            case .timestamp: "make_timestamp(\(value))"
            default: "CAST(make_timestamp(\(value)) || '+00' AS timestamptz)"
            }
        return "\(column.identifier) < \(limit)"
    }

    /// Whether each row is selected. A null never is.
    func selection(of rows: ArrowRecordBatch) -> [Bool] {
        let times = rows.column(column)
        return (0..<rows.rowCount).map {
            if case .int(let time)? = times?.value(at: $0) { time < value } else { false }
        }
    }
}
