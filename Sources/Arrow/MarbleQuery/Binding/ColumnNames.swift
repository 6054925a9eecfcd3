import MarbleArrow

/// Finds a table's columns by the names that a condition has for them.
final class ColumnNames {
    private let fields: [ArrowField]
    private lazy var exact: [ExactText: Int] = Dictionary(
        fields.enumerated().map { ($1.name.exact, $0) }, uniquingKeysWith: { first, _ in first })
    /// The positions by name in lower case.
    private lazy var folded = Dictionary(grouping: fields.indices) { [fields] in
        fields[$0].name.lowercased()
    }

    /// So many columns are looked through sooner than put into a dictionary.
    private static let fewCount = 16

    init(_ schema: ArrowSchema) { fields = schema.fields }

    private func exactPosition(_ name: ExactText) -> Int? {
        fields.count <= Self.fewCount
            ? fields.firstIndex { $0.name.exact == name } : exact[name]
    }

    /// The position of a column. A name without quotes may be written in other case if only one
    /// column is meant then.
    ///
    /// - Returns: nil and what is wrong, if there is no such column.
    func position(of name: String, isQuoted: Bool) -> (position: Int?, flaw: String) {
        if let position = exactPosition(name.exact) { return (position, "") }
        let alike = folded[name.lowercased()] ?? []
        if !isQuoted && alike.count == 1 { return (alike[0], "") }
        let shown = JSONText.quoted(name.shortened)
        if !isQuoted && alike.count > 1 {
            return (
                nil,
                "\(shown) is ambiguous: it may be \(list(alike)); write the exact name in double quotes"
            )
        }
        let near = alike.isEmpty ? nearMisses(name) : alike
        if !near.isEmpty {
            return (nil, "there is no column \(shown); did you mean \(list(near))?")
        }
        if isQuoted {
            return (
                nil,
                "there is no column \(shown); use single quotes for strings and double quotes for names"
            )
        }
        let shownCount = 20
        let rest = fields.count > shownCount ? " and \(fields.count - shownCount) more" : ""
        return (
            nil,
            "there is no column \(shown); there are: "
                + fields.prefix(shownCount).map(\.name).joined(separator: ", ") + rest
        )
    }

    private func list(_ positions: [Int]) -> String {
        positions.prefix(3).map { JSONText.quoted(fields[$0].name) }
            .joined(separator: " or ")
    }

    /// The columns whose names are nearest, if they are near enough for a slip.
    private func nearMisses(_ name: String) -> [Int] {
        let wanted = Array(name.lowercased().unicodeScalars.prefix(65))
        guard wanted.count <= 64 else { return [] }
        let tolerance = min(wanted.count / 2, 2)
        var found: [(distance: Int, position: Int)] = []
        for (position, field) in fields.enumerated() {
            let other = Array(field.name.lowercased().unicodeScalars.prefix(67))
            guard abs(other.count - wanted.count) <= tolerance else { continue }
            let distance = Self.distance(wanted, other)
            if distance <= tolerance { found.append((distance, position)) }
        }
        let least = found.map(\.distance).min()
        return found.filter { $0.distance == least }.map(\.position)
    }

    /// How many characters must be put in, left out, replaced, or exchanged with their neighbour to
    /// get from one name to the other (optimal string alignment distance).
    private static func distance(_ left: [Unicode.Scalar], _ right: [Unicode.Scalar]) -> Int {
        var rows = [Array(0...right.count)]
        for i in left.indices {
            var row = [i + 1]
            for j in right.indices {
                var least = min(
                    rows[i][j + 1] + 1, row[j] + 1, rows[i][j] + (left[i] == right[j] ? 0 : 1))
                if i > 0 && j > 0 && left[i] == right[j - 1] && left[i - 1] == right[j] {
                    least = min(least, rows[i - 1][j - 1] + 1)
                }
                row.append(least)
            }
            rows.append(row)
        }
        return rows[left.count][right.count]
    }
}
