import MarbleReplication
import MarbleStore

/// The tables of a `DatabaseState`.
enum CapturedTables: Sendable {
    typealias Captured = DatabaseState.Captured

    /// By the names that they were asked for by.
    case named([String: Captured])
    /// A whole catalog, by the tables' own names. Only `names` and `values` visit every table.
    indirect case catalog(partitioned: CapturePages, ordinary: CapturePages, TableSpellings)

    subscript(name: String) -> Captured? {
        switch self {
        case .named(let tables): tables[name]
        case .catalog(let partitioned, let ordinary, _): partitioned[name] ?? ordinary[name]
        }
    }

    /// The table with a name, or else the only one whose name differs in case.
    func resolve(_ name: String) -> (key: String, value: Captured)? {
        switch self {
        case .named(let tables):
            if let index = tables.index(forKey: name) { return tables[index] }
            let lowercased: String = name.lowercased()
            let alike: [String: Captured] = tables.filter { $0.key.lowercased() == lowercased }
            return alike.count == 1 ? alike.first : nil
        case .catalog(_, _, let spellings):
            if let exact = self[name] { return (exact.table.name, exact) }
            let alike: [Captured] = spellings[name].compactMap { self[$0] }
            return alike.count == 1 ? (alike[0].table.name, alike[0]) : nil
        }
    }

    /// In any order.
    var names: [String] {
        if case .named(let tables) = self { Array(tables.keys) } else { values.map(\.table.name) }
    }

    /// In any order.
    var values: [Captured] {
        switch self {
        case .named(let tables): Array(tables.values)
        case .catalog(let partitioned, let ordinary, _): partitioned.all + ordinary.all
        }
    }

    var byOwnNames: CapturedTables {
        guard case .named(let tables) = self else { return self }
        return .named(Dictionary(tables.values.map { ($0.table.name, $0) }) { first, _ in first })
    }

    var onlyPartitioned: CapturedTables {
        switch self {
        case .named(let tables): .named(tables.filter { $0.value.table.partitioned != nil })
        case .catalog(let partitioned, _, let spellings):
            .catalog(partitioned: partitioned, ordinary: CapturePages(capturing: []), spellings)
        }
    }

    var hasMissingShards: Bool {
        switch self {
        case .named(let tables): tables.values.contains { !$0.capture.missingShards.isEmpty }
        case .catalog(let partitioned, _, _): partitioned.partialCount > 0
        }
    }

    /// How many partitioned tables have each coverage.
    var coverages: [ShardCoverage: Int] {
        if case .catalog(let partitioned, _, _) = self { return partitioned.coverages }
        return values.reduce(into: [:]) { counts, captured in
            if let coverage = ShardCoverage(captured.capture) { counts[coverage, default: 0] += 1 }
        }
    }

    /// Gives a table other rows. Does nothing if there is no table with exactly this name.
    mutating func replace(_ name: String, with capture: TableCapture) {
        // The payload is moved out, so that it is changed in place.
        switch exchange(&self, with: .named([:])) {
        case .named(var tables):
            tables[name]?.capture = capture
            self = .named(tables)
        case .catalog(var partitioned, var ordinary, let spellings):
            partitioned.replace(name, with: capture)
            ordinary.replace(name, with: capture)
            self = .catalog(partitioned: partitioned, ordinary: ordinary, spellings)
        }
    }
}
