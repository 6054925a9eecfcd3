/// A query as a graph of relational operators, whose expressions are SQL text. The catalog stores it (`docs/formats/view-plans.md`).
///
/// The raw values of the coding keys in this file are the stored format. They stay when a property or case is renamed.
package struct ViewPlan: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case operators = "operators"
        case operatorsOfVersion2 = "operators2"
        case operatorsOfVersion3 = "operators3"
        case types = "types"
        case freeze = "freeze"
    }

    /// Inputs precede the operators that read them. The last one has the view's columns, in order.
    var operators: [Operator] = []
    /// As `DESCRIBE` shows them.
    var types: [Column: String] = [:]
    package var freeze: Freeze?

    /// An index finds any number of values of these types at once.
    private static let indexedTypes: Set<String> = [
        "SMALLINT", "INTEGER", "BIGINT", "UINTEGER", "UBIGINT", "VARCHAR", "DATE", "TIMESTAMP",
    ]

    /// By version, from 1.
    private static let operatorKeys: [CodingKeys] = [
        .operators, .operatorsOfVersion2, .operatorsOfVersion3,
    ]

    init() {}

    package init(from decoder: any Decoder) throws {
        let members = try decoder.container(keyedBy: CodingKeys.self)
        operators = try members.decode(
            [Operator].self,
            forKey: Self.operatorKeys.first(where: members.contains) ?? .operators)
        types = try members.decode([Column: String].self, forKey: .types)
        freeze = try members.decodeIfPresent(Freeze.self, forKey: .freeze)
    }

    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: CodingKeys.self)
        try members.encode(operators, forKey: Self.operatorKeys[version - 1])
        try members.encode(types, forKey: .types)
        try members.encodeIfPresent(freeze, forKey: .freeze)
    }

    /// A release fails to decode a later version than its own, whose further members it would otherwise ignore.
    package var version: Int {
        operators.contains(where: \.requiresVersion3)
            ? 3 : operators.contains(where: \.requiresVersion2) ? 2 : 1
    }

    /// The last operator that does more than rename columns, and its names for the view's columns.
    var result: (node: Node, columns: [Column]) {
        var (node, columns) = (root, self[root].columns)
        while case .project(let input, let definitions, nil) = self[node].kind,
            definitions.allSatisfy(\.sql.isColumn)
        {
            let defined = definitions.byColumn
            (node, columns) = (input, columns.map { defined[$0] ?? $0 })
        }
        return (node, columns)
    }

    /// Lets the view's table replace the stage of a final top N, if it has all columns of that, apart from the rank.
    package mutating func storeLastStageInView() {
        let (node, columns) = result
        guard case .window(var window) = self[node].kind, window.limit != nil, freeze == nil,
            !window.keys.isEmpty,
            window.keys.allSatisfy({ Self.indexedTypes.contains(type(of: $0)) }),
            window.keys.count <= 4,
            self[node].columns.dropLast().allSatisfy(columns.contains)
        else { return }
        window.isStoredInView = true
        operators[node].kind = .window(window: window)
    }

    /// Whether its result can change with the time alone.
    package var readsClock: Bool {
        operators.contains { if case .clock = $0.kind { true } else { false } }
    }

    var root: Node { operators.count - 1 }

    /// The operators whose rows are stored, in the order of their tables.
    var stages: [Node] { operators.indices.filter { self[$0].hasStage } }

    subscript(node: Node) -> Operator { operators[node] }

    func type(of column: Column) -> String {
        types[column] ?? Clock(rawValue: column)?.type ?? "\"NULL\""
    }

    func null(like column: Column) -> String { "CAST(NULL AS \(type(of: column)))" }

    /// Whether its values can have nulls inside.
    func isNested(_ column: Column) -> Bool {
        type(of: column).hasSuffix("]")
            || ["STRUCT", "TUPLE", "MAP", "UNION"].contains(where: type(of: column).hasPrefix)
    }

    func isTime(_ column: Column) -> Bool {
        type(of: column) == "DATE"
            || type(of: column).hasPrefix("TIMESTAMP") && !type(of: column).hasSuffix("]")
    }

    /// Whether a time column holds instants, rather than dates or times without a zone.
    func isZoned(_ column: Column) -> Bool {
        type(of: column).contains("ZONE") || type(of: column).contains("TZ")
    }

    /// Whether comparisons, sorting and sort keys agree on its order. They don't for some other types, such as `BIT` and `INTERVAL`.
    func isPlainlyOrdered(_ column: Column) -> Bool {
        isTime(column) || isExactNumber(column)
            || ["BOOLEAN", "UUID", "VARCHAR", "FLOAT", "DOUBLE"].contains(type(of: column))
    }

    /// Whether it is an integer or a decimal.
    func isExactNumber(_ column: Column) -> Bool {
        isInteger(column) || type(of: column).hasPrefix("DECIMAL") && !isNested(column)
    }

    /// DuckDB compares and converts these types without rounding.
    func isInteger(_ column: Column) -> Bool {
        [
            "TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT", "UTINYINT", "USMALLINT",
            "UINTEGER", "UBIGINT",
        ].contains(type(of: column))
    }

    /// Whether a conversion between the types of two columns keeps distinct values distinct.
    func isExact(_ one: Column, _ other: Column) -> Bool {
        type(of: one) == type(of: other) || isInteger(one) && isInteger(other)
    }

    /// Whether its equal values have equal keys in a stage.
    func isGroupable(_ column: Column) -> Bool {
        let type = type(of: column)
        return type == "INTERVAL" || type.hasPrefix("ENUM")
            || !type.contains("INTERVAL") && !type.contains("VARIANT")
    }

    /// Expressions that are equal only for identical rows. SQL also equates 0.0 with −0.0, and a day with 24 hours.
    func identity(of columns: [Column]) -> [String] {
        columns
            + columns.compactMap { column in
                let type: String = self.type(of: column)
                if ["FLOAT", "DOUBLE"].contains(type) { return "signbit(\(column))" }
                return ["FLOAT", "DOUBLE", "INTERVAL"].contains { type.contains($0) }
                    ? "CAST(\(column) AS VARCHAR)" : nil
            }
    }

    /// An error message of DuckDB, with the sources' names for generated ones.
    package func namingColumns(in message: String) -> String {
        var known: [Column: String] = [:]
        for own in operators {
            switch own.kind {
            case .source(_, let names): known.merge(names) { first, _ in first }
            case .project(_, let definitions, _):
                for definition in definitions { known[definition.column] = known[definition.sql] }
            default: break
            }
        }
        return message.replacing(/marble_c[0-9]+/) { known[String($0.output)] ?? "(computed)" }
    }

    /// Whether a refresh only adds changes to stored sums, and so never reads the rows of a source.
    package var isAdditive: Bool {
        operators.allSatisfy { own in
            switch own.kind {
            case .source, .constant, .project, .union: true
            case .aggregate(_, _, let states): !states.readInput
            case .join, .window, .clock: false
            }
        }
    }

    /// Whether a refresh that only inserts rows needs none of the earlier rows of the sources.
    package var mergesInserts: Bool {
        operators.allSatisfy { own in
            switch own.kind {
            case .source, .constant, .project, .union: true
            case .aggregate(_, _, let states): !states.areRecomputed
            case .join, .window, .clock: false
            }
        }
    }

    /// Gives the sources and their columns other names.
    package mutating func rename(
        tables: (String) -> String, columns: (_ table: String, _ column: String) -> String
    ) {
        if let (table, name) = freeze.flatMap({ origin(of: $0.column) }) {
            freeze?.timeColumn = columns(table, name)
        }
        for node in operators.indices {
            guard case .source(let table, let names) = self[node].kind else { continue }
            operators[node].kind = .source(
                table: tables(table), names: names.mapValues { columns(table, $0) })
        }
    }

    /// The names of the columns that it reads, by table.
    package var sources: [String: [String]] {
        var sources: [String: [String]] = [:]
        for own in operators {
            guard case .source(let table, let names) = own.kind else { continue }
            sources[table] =
                (sources[table, default: []] + own.columns.compactMap { names[$0] }).distinct
        }
        return sources
    }
}

/// A query can't be maintained incrementally.
package struct UnsupportedConstruct: Error {
    package let construct: String

    init(_ construct: String) { self.construct = construct }
}
