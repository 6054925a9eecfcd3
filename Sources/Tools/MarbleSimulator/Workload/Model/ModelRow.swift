/// A row's values by `ModelColumn.role`. Nulls are absent.
typealias ModelRow = [String: Int64]

extension ModelRow {
    /// The columns of every primary key. The first is also the partition key.
    static let keyRoles: [String] = ["k", "id"]
    /// A time that every retention period has passed.
    static let past: Int64 = 1

    /// The value of `now()` during a step. It is far in the future, so it never expires.
    static func time(ofStep step: Int) -> Int64 { 7_000_000_000_000_000 + Int64(step) }

    var key: ModelRow { filter { Self.keyRoles.contains($0.key) } }
    var text: String { "(" + sorted(by: <).map { "\($0)=\($1)" }.joined(separator: " ") + ")" }
}

extension [ModelRow] {
    var text: String {
        prefix(6).map(\.text).joined() + (count > 6 ? " and \(count - 6) more" : "")
    }

    /// Nil if only the order differs.
    func mismatch(with expected: [ModelRow]) -> String? {
        let unexpected: [ModelRow] = subtracting(expected)
        return unexpected.isEmpty && count == expected.count
            ? nil : "unexpected [\(unexpected.text)], missing [\(expected.subtracting(self).text)]"
    }

    /// Removes one row for each of `others`.
    func subtracting(_ others: [ModelRow]) -> [ModelRow] {
        var counts: [ModelRow: Int] = Dictionary(others.map { ($0, 1) }, uniquingKeysWith: +)
        return filter { row in
            counts[row, default: 0] -= 1
            return counts[row, default: 0] < 0
        }
    }
}

/// A conjunction of ranges, by role. Without any, it matches all rows.
struct ModelFilter: Equatable {
    static let expiring = ModelFilter(ranges: ["t": ModelRow.past...ModelRow.past])

    var ranges: [String: ClosedRange<Int64>] = [:]

    var usesOnlyKey: Bool { ranges.keys.allSatisfy(ModelRow.keyRoles.contains) }

    func matches(_ row: ModelRow) -> Bool {
        ranges.allSatisfy { role, range in row[role].map(range.contains) ?? false }
    }

    func condition(in definition: ModelDefinition) -> String? {
        let terms: [String] = definition.columns.compactMap { column in
            guard let range = ranges[column.role] else { return nil }
            if self == .expiring { return "\(column.name) < '2000-01-01'" }
            return range.count == 1
                ? "\(column.name) = \(range.lowerBound)"
                : "\(column.name) >= \(range.lowerBound) and \(column.name) <= \(range.upperBound)"
        }
        return terms.isEmpty ? nil : terms.joined(separator: " and ")
    }
}
