internal import MarbleArrow

/// Decides which of a request's events a table accepts, and which columns it needs for them. It does no I/O.
struct JSONSieve {
    /// Why events are rejected, by their positions.
    typealias Flaws = [Int: String]

    let converter: JSONRowConverter
    let key: [String]

    /// Limits the memory of a conversion, in which absent members take space too.
    private static let valueCountMax: Int = 2_000_000
    private static let rowCountMax: Int = 1000
    /// Limits the time for trying single events, which grows with their number times the number of columns.
    private static let trialValueCountMax: Int = 200_000

    /// Returns the columns that the accepted events need. A rejected event affects neither them nor another event.
    func evolving(_ table: [ArrowField], for rows: [JSONRowConverter.Row]) throws -> (
        [ArrowField], Flaws
    ) {
        var fields = try evolved(table, for: rows)
        var causes = try flaws(in: rows, for: fields)
        let rejected = causes.keys.sorted()
        guard !rejected.isEmpty,
            try fields != table
                || evolved(table, for: rejected.map { rows[$0] }, isSelective: false) != table
        else { return (fields, causes) }
        let trialCount = Self.trialValueCountMax / max(ArrowSchema(fields).nestedColumnCount, 20)
        fields = try evolved(table, for: rows.indices.filter { causes[$0] == nil }.map { rows[$0] })
        // An event may have failed only because of the types of a bad one. Otherwise, its flaw is what no widening repairs.
        for place in rejected.prefix(trialCount) {
            let trial = try evolved(fields, for: [rows[place]], isSelective: false)
            causes[place] = try flaws(in: [rows[place]], for: trial)[0]
            if causes[place] == nil { fields = trial }
        }
        // The final columns lack those of a rejected event, which would hide why it was rejected.
        var flaws = try flaws(in: rows, for: fields)
        for place in Array(flaws.keys) { flaws[place] = causes[place] ?? flaws[place] }
        return (fields, flaws)
    }

    func flaws(in rows: [JSONRowConverter.Row], for fields: [ArrowField]) throws -> Flaws {
        let (positions, names) = (
            key.compactMap { fields.position(matching: $0) }, ColumnNames(fields)
        )
        let step = min(
            max(Self.valueCountMax / max(ArrowSchema(fields).nestedColumnCount, 1), 1),
            Self.rowCountMax)
        let absentKey = key.first { fields.position(matching: $0) == nil }
            .map { "the key column \($0.quoted) has no value" }
        var flaws: Flaws = [:]
        for start in stride(from: 0, to: rows.count, by: step) {
            let part = Array(rows[start...].prefix(step))
            let found = try converter.convert(part, to: fields, key: positions).flaws
            let reasons = Dictionary(found.map { ($0.row, $0.reason) }) { $1 }
            for (place, row) in part.enumerated() {
                guard
                    let reason = reasons[place] ?? absentKey
                        ?? Self.flaw(in: row.text, keeping: names)
                else { continue }
                try ReadingResources.reserve(3 * reason.utf8.count)
                flaws[start + place] = reason
            }
        }
        return flaws
    }

    private func evolved(
        _ table: [ArrowField], for rows: [JSONRowConverter.Row], isSelective: Bool = true
    ) throws
        -> [ArrowField]
    {
        try stride(from: 0, to: rows.count, by: Self.rowCountMax).reduce(table) { fields, start in
            try converter.evolved(
                fields, key: key, for: Array(rows[start...].prefix(Self.rowCountMax)),
                isSelective: isSelective)
        }
    }

    /// What an import refuses even in a value that is stored as text, such as half of a surrogate pair.
    private static func flaw(in object: Bytes, keeping names: ColumnNames) -> String? {
        for member in (try? JSONMessage.members(of: object)) ?? [] where names[member.name] != nil {
            do {
                try ValueProfile().add(json: member.value, at: Place(file: 0, offset: 0), [])
            } catch {
                return "column \(member.name.quoted) \(error.message)"
            }
        }
        return nil
    }
}

/// Finds the column of a member: that with the same name, or else one whose name differs in case.
struct ColumnNames {
    private let exact: Set<String>
    private let folded: [String: String]

    init(_ fields: [ArrowField]) {
        exact = Set(fields.map(\.name))
        folded = Dictionary(fields.map { ($0.name.lowercased(), $0.name) }) { first, _ in first }
    }

    subscript(member: String) -> String? {
        exact.contains(member) ? member : folded[member.lowercased()]
    }
}
