internal import MarbleArrow
internal import MarbleJSON

/// What all rows meet that a statement needs from a scan. Columns are positions in the table.
indirect enum ScanPredicate: Hashable, Sendable {
    enum Sign: String {
        case equal = "=", notEqual = "<>", less = "<", lessOrEqual = "<="
        case greater = ">", greaterOrEqual = ">="
    }

    /// Only DuckDB can decide.
    case unknown
    case all([ScanPredicate])
    case any([ScanPredicate])
    case compare(Int, Sign, ScanValue)
    /// The columns have one of some tuples, whose values follow each other.
    case oneOf([Int], [ScanValue])
    case isNull(Int, Bool)

    /// Parses a predicate of a `ScanPlan`.
    init(_ json: JSONValue) {
        guard let items = json.arrayValue, let kind = items.first?.stringValue else {
            self = .unknown
            return
        }
        let column: Int? = items.dropFirst().first?.integerValue.map { Int($0) }
        let columns: [Int] =
            items.dropFirst().first?.arrayValue?.compactMap(\.integerValue).map { Int($0) } ?? []
        func values() -> [ScanValue]? {
            let values: [ScanValue] = items.dropFirst(2).compactMap(ScanValue.init(constant:))
            return values.count == items.count - 2 ? values : nil
        }
        switch (kind, column) {
        case ("and", _): self = .all(items.dropFirst().map(ScanPredicate.init))
        case ("or", _): self = Self.alternatives(items.dropFirst().map(ScanPredicate.init))
        case ("in", _) where !columns.isEmpty:
            self = values().map { .oneOf(columns, $0) } ?? .unknown
        case ("null", let column?): self = .isNull(column, true)
        case ("not null", let column?): self = .isNull(column, false)
        case (_, let column?):
            guard let sign = Sign(rawValue: kind), let value = values()?.first else { fallthrough }
            self = .compare(column, sign, value)
        default: self = .unknown
        }
    }

    /// That some columns have the values of a row of the batches, none of which is null. A column is left out if a scan can't
    /// compare one of its values.
    init(columns: [Int], of schema: ArrowSchema, in batches: [ArrowRecordBatch]) {
        var (known, lists): ([Int], [[ScanValue]]) = ([], [])
        let rowCount: Int = batches.reduce(0) { $0 + $1.rowCount }
        for (position, column) in columns.enumerated() {
            let arrays: [ArrowArray] = batches.map { $0.columns[position] }
            // DuckDB 1.5 drops the nanoseconds of some types, so that several stored values are equal there.
            if Self.hasNanoseconds(schema.fields[column].type),
                !arrays.allSatisfy({ Self.hasNanoseconds($0.type) })
            {
                continue
            }
            let values: [ScanValue] = arrays.flatMap { array in
                (0..<array.length).compactMap { ScanValue(array, row: $0) }
            }
            guard values.count == rowCount else { continue }
            known.append(column)
            lists.append(values)
        }
        self =
            known.isEmpty
            ? .unknown : .oneOf(known, (0..<rowCount).flatMap { row in lists.map { $0[row] } })
    }

    private static func hasNanoseconds(_ type: ArrowType) -> Bool {
        switch type {
        case .timestamp(.nanosecond, _), .time64(.nanosecond): true
        default: false
        }
    }

    /// The predicates that all hold.
    var conjuncts: [ScanPredicate] {
        guard case .all(let parts) = self else { return [self] }
        return parts.flatMap(\.conjuncts)
    }

    /// The columns that can have only one value.
    var fixedValues: [Int: ScanValue] {
        var fixed: [Int: ScanValue] = [:]
        for case .oneOf(let columns, let values) in conjuncts where values.count == columns.count {
            fixed.merge(zip(columns, values)) { first, _ in first }
        }
        return fixed
    }

    /// Alternatives that each fix the same columns become one list, which a scan can look up.
    private static func alternatives(_ branches: [ScanPredicate]) -> ScanPredicate {
        let columns: [Int] = branches.first?.fixedValues.keys.sorted() ?? []
        var values: [ScanValue] = []
        for branch in branches {
            let fixed: [Int: ScanValue] = branch.fixedValues
            guard !columns.isEmpty, fixed.keys.sorted() == columns, branch.isOneTuple else {
                return .any(branches)
            }
            values += columns.compactMap { fixed[$0] }
        }
        return .oneOf(columns, values)
    }

    private var isOneTuple: Bool {
        conjuncts.allSatisfy {
            if case .oneOf(let columns, let values) = $0 {
                values.count == columns.count
            } else {
                false
            }
        }
    }
}
