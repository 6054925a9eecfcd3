/// One statement that applies the parts of a relation `stage`, whose columns are `part`, `c0`, `c1` and so on.
///
/// PostgreSQL checks foreign keys and deferrable constraints at the end of a statement, so they see only the final rows.
struct ChangeStatement {
    let table: SinkTable
    /// Whether updates run as deletes and inserts.
    var reinserts: Bool = false
    /// Whether updates set the target's own columns to their defaults.
    var resetsOwnColumns: Bool = false

    private var name: String { table.name.sql }

    /// A query whose row has the number of rows that each part has changed.
    func text(parts: [RowChange.Part], stage: String) -> String {
        var steps: [(name: String, text: String)] = []
        // Only a dependency defines the order of the steps.
        var gate: String { steps.last.map { "(SELECT count(*) FROM \($0.name)) >= 0" } ?? "true" }
        for (number, part) in parts.enumerated() {
            let condition = "s.part = '\(part.label)' AND \(gate)"
            if reinserts, part.kind == .update {
                let values = [table.list { place, _ in staged(place) }] + kept.map { "t.\($0)" }
                steps.append(
                    (
                        "old\(number)",
                        "DELETE FROM \(name) AS t USING stage AS s WHERE \(condition) AND \(match(part)) RETURNING \(values.joined(separator: ", "))"
                    ))
            } else if part.kind != .insert {
                steps.append(("part\(number)", change(part, where: condition) + " RETURNING 1"))
            }
        }
        for (number, part) in parts.enumerated() {
            if part.kind == .insert {
                let rows =
                    "SELECT \(table.list { place, _ in staged(place) }) FROM stage AS s WHERE s.part = '\(part.label)' AND \(gate)"
                steps.append(("part\(number)", insertion(of: rows, with: [])))
            } else if reinserts, part.kind == .update {
                let rows = "SELECT * FROM old\(number) WHERE \(gate)"
                steps.append(("part\(number)", insertion(of: rows, with: kept)))
            }
        }
        let counts = parts.indices.map { "(SELECT count(*) FROM part\($0))" }
        return "WITH stage AS NOT MATERIALIZED (\(stage)), "
            + steps.map { "\($0.name) AS (\($0.text))" }.joined(separator: ", ")
            + " SELECT concat_ws(' ', VARIADIC ARRAY[\(counts.joined(separator: ", "))])"
    }

    /// A query for the changes that turn the target's rows into those of a snapshot. It returns the columns of `stage`.
    func difference(to snapshot: String) -> String {
        guard let key = table.key else { preconditionFailure("only rows with a key are merged") }
        func text(of places: [Int]?, _ value: (Int) -> String) -> String {
            "ROW(\(table.list(places) { place, _ in value(place) }))::text COLLATE \"C\""
        }
        let either = { "CASE WHEN s.part IS NULL THEN \(stored($0)) ELSE \(staged($0)) END" }
        let nulls = key.enumerated().map {
            " || CASE WHEN (\(either($1))) IS NULL THEN ' \($0)' ELSE '' END"
        }
        let (delete, update, insert):
            (RowChange.Part.Kind, RowChange.Part.Kind, RowChange.Part.Kind) = (
                .delete, .update, .insert
            )
        return """
            SELECT CASE WHEN t.ctid IS NULL THEN '\(insert.rawValue)'
              ELSE CASE WHEN s.part IS NULL THEN '\(delete.rawValue)' ELSE '\(update.rawValue)' END\(nulls.joined()) END AS part,
              \(table.list { place, _ in "\(either(place)) AS c\(place)" })
            FROM \(snapshot) AS s FULL JOIN \(name) AS t ON \(text(of: key, staged)) = \(text(of: key, stored))
            WHERE \(resetsOwnColumns && !table.ownColumns.isEmpty) OR s.part IS NULL OR t.ctid IS NULL
              OR \(text(of: nil, staged)) <> \(text(of: nil, stored))
            """
    }

    /// A query for some columns of one inserted or updated row that the target lacks after the statement, or has with other values.
    func alteredRow(in stage: String, naming places: [Int]) -> String {
        let isSame =
            "ROW(\(table.list { place, _ in stored(place) }))::text COLLATE \"C\" = ROW(\(table.list { place, _ in staged(place) }))::text"
        // `OFFSET` keeps the lookup from becoming a join that reads the whole target.
        func isStored(where condition: String) -> String {
            "EXISTS (SELECT FROM \(name) AS t WHERE \(condition) AND \(isSame) OFFSET 0)"
        }
        let keys: [String] = (table.indexedKey ?? []).map { place in
            let column: SinkColumn = table.columns[place]
            let (own, given) = (column.comparable(stored(place)), column.comparable(staged(place)))
            return "(\(own) = \(given) OR \(own) IS NULL AND \(given) IS NULL)"
        }
        // An index serves the plain comparison better, so only the keys with nulls reach the other one.
        let fallback: String =
            keys.isEmpty ? "false" : isStored(where: keys.joined(separator: " AND "))
        return """
            SELECT \(table.list(places) { place, _ in "coalesce(c\(place)::text, 'null')" }) FROM (\(stage)) AS s
            WHERE NOT CASE WHEN starts_with(s.part, '\(RowChange.Part.Kind.delete.rawValue)') THEN true
              WHEN \(isStored(where: match(nulls: []))) THEN true ELSE \(fallback) END LIMIT 1
            """
    }

    /// The own columns that a reinserted row takes from the deleted one.
    private var kept: [String] { resetsOwnColumns ? [] : table.ownColumns.map(\.identifier) }

    private func staged(_ place: Int) -> String { "s.c\(place)" + table.columns[place].scaling }

    /// A domain over an enum has no operators.
    private func stored(_ place: Int) -> String {
        let column = table.columns[place]
        return "t.\(column.name.identifier)" + (column.isDomain ? "::\(column.baseName)" : "")
    }

    private func insertion(of rows: String, with others: [String]) -> String {
        let names = ([table.list { $1.name.identifier }] + others).joined(separator: ", ")
        return "INSERT INTO \(name) (\(names)) OVERRIDING SYSTEM VALUE \(rows) RETURNING 1"
    }

    private func change(_ part: RowChange.Part, where condition: String) -> String {
        guard let key = table.key else { return keylessDeletion(where: condition) }
        let source = "stage AS s WHERE \(condition) AND \(match(part))"
        guard part.kind == .update else { return "DELETE FROM \(name) AS t USING \(source)" }
        let values = table.columns.indices.filter { !key.contains($0) }
        let assignments =
            [table.list(values.isEmpty ? key : values) { "\($1.name.identifier) = \(staged($0))" }]
            + (resetsOwnColumns ? table.ownColumns.map { "\($0.identifier) = DEFAULT" } : [])
        return "UPDATE \(name) AS t SET \(assignments.joined(separator: ", ")) FROM \(source)"
    }

    private func match(_ part: RowChange.Part) -> String { match(nulls: part.nulls) }

    /// - Parameter nulls: see `RowChange.Part.nulls`.
    private func match(nulls: [Int]) -> String {
        var conditions = (table.key ?? []).enumerated().map { rank, place in
            table.columns[place].comparable(stored(place))
                + (nulls.contains(rank)
                    ? " IS NULL" : " = " + table.columns[place].comparable(staged(place)))
        }
        if table.indexedKey == nil { conditions.append("\(storedHash) = \(table.hash(staged))") }
        return conditions.isEmpty ? "true" : conditions.joined(separator: " AND ")
    }

    /// It has no casts, so that it equals the expression of the index.
    private var storedHash: String { table.hash { "t.\(table.columns[$0].name.identifier)" } }

    /// The text distinguishes values that are merely equal, such as 0 and -0.
    private func keylessDeletion(where condition: String) -> String {
        """
        DELETE FROM \(name) AS target USING (
          SELECT \(table.hash(staged)) AS hash, ROW(\(table.list { place, _ in staged(place) }))::text COLLATE "C" AS content, count(*)
          FROM stage AS s WHERE \(condition) GROUP BY 1, 2) AS gone,
        LATERAL (SELECT t.tableoid, t.ctid FROM \(name) AS t
          WHERE \(storedHash) = gone.hash AND ROW(\(table.list { place, _ in stored(place) }))::text = gone.content LIMIT gone.count) AS found
        WHERE target.ctid = found.ctid AND target.tableoid = found.tableoid
        """
    }
}
