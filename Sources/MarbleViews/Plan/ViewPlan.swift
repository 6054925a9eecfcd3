/// A query as a graph of relational operators, whose expressions are SQL text. The catalog stores it (`docs/formats/views.md`).
///
/// The raw values of the coding keys in this file are the stored format. They stay when a property or case is renamed.
package struct ViewPlan: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case operators = "operators"
        case operatorsOfVersion2 = "operators2"
        case types = "types"
        case freeze = "freeze"
    }

    /// Inputs precede the operators that read them. The last one has the view's columns, in order.
    var operators: [Operator] = []
    /// As `DESCRIBE` shows them.
    var types: [Column: String] = [:]
    package internal(set) var freeze: Freeze?

    init() {}

    package init(from decoder: any Decoder) throws {
        let members = try decoder.container(keyedBy: CodingKeys.self)
        operators = try members.decode(
            [Operator].self,
            forKey: members.contains(.operators) ? .operators : .operatorsOfVersion2)
        types = try members.decode([Column: String].self, forKey: .types)
        freeze = try members.decodeIfPresent(Freeze.self, forKey: .freeze)
    }

    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: CodingKeys.self)
        try members.encode(operators, forKey: version == 1 ? .operators : .operatorsOfVersion2)
        try members.encode(types, forKey: .types)
        try members.encodeIfPresent(freeze, forKey: .freeze)
    }

    /// Release 0.4.0 runs version 1. It fails to decode version 2, whose further members it would otherwise ignore.
    package var version: Int { operators.contains(where: \.requiresVersion2) ? 2 : 1 }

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
            !window.keys.isEmpty, window.keys.allSatisfy(isPlainlyOrdered), window.keys.count <= 4,
            self[node].columns.dropLast().allSatisfy(columns.contains)
        else { return }
        window.isStoredInView = true
        operators[node].kind = .window(window: window)
    }

    var root: Node { operators.count - 1 }

    /// The operators whose rows are stored, in the order of their tables.
    var stages: [Node] { operators.indices.filter { self[$0].hasStage } }

    subscript(node: Node) -> Operator { operators[node] }

    func type(of column: Column) -> String { types[column] ?? "\"NULL\"" }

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

    /// Whether comparisons, sorting and sort keys agree on its order. They don't for some other types, such as `BIT` and `INTERVAL`.
    func isPlainlyOrdered(_ column: Column) -> Bool {
        let type = type(of: column)
        return !isNested(column)
            && (isTime(column) || ["BOOLEAN", "UUID", "VARCHAR", "FLOAT", "DOUBLE"].contains(type)
                || type.hasPrefix("DECIMAL") || type.hasSuffix("INTEGER")
                || type.hasSuffix("INT") && type != "UHUGEINT")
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
            case .aggregate(_, _, let states): states.allSatisfy { $0.merge == .exactSum }
            case .join, .window: false
            }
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

/// The position of an operator in its plan.
typealias Node = Int

struct Operator: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case kind = "kind"
        case columns = "columns"
    }

    enum Kind: Codable, Sendable {
        enum CodingKeys: String, CodingKey {
            case source = "source"
            case constant = "constant"
            case project = "project"
            case union = "union"
            case join = "join"
            case aggregate = "aggregate"
            case window = "window"
        }

        enum SourceCodingKeys: String, CodingKey {
            case table = "table"
            case names = "names"
        }

        enum ConstantCodingKeys: String, CodingKey {
            case sql = "sql"
        }

        enum ProjectCodingKeys: String, CodingKey {
            case input = "input"
            case definitions = "definitions"
            case filter = "filter"
        }

        enum UnionCodingKeys: String, CodingKey {
            case inputs = "inputs"
        }

        enum JoinCodingKeys: String, CodingKey {
            case join = "join"
        }

        enum AggregateCodingKeys: String, CodingKey {
            case input = "input"
            case keys = "keys"
            case states = "states"
        }

        enum WindowCodingKeys: String, CodingKey {
            case window = "window"
        }

        case source(table: String, names: [Column: String])
        /// An item of `FROM` that reads no table.
        case constant(sql: String)
        /// The filter applies to the input.
        case project(input: Node, definitions: [Definition], filter: String?)
        /// All inputs have its columns.
        case union(inputs: [Node])
        case join(join: Join)
        /// The first state counts the group's rows.
        case aggregate(input: Node, keys: [Column], states: [AggregateState])
        case window(window: Window)
    }

    /// The constant that a query without `FROM` reads.
    static let singleRow: String = "(SELECT 0)"

    var kind: Kind
    var columns: [Column]

    var inputs: [Node] {
        switch kind {
        case .source, .constant: []
        case .project(let input, _, _), .aggregate(let input, _, _): [input]
        case .union(let inputs): inputs
        case .join(let join): [join.left, join.right]
        case .window(let window): [window.input]
        }
    }

    var hasStage: Bool {
        if case .window(let window) = kind {
            window.isStoredInView != true
        } else {
            stageKeys != nil
        }
    }

    fileprivate var requiresVersion2: Bool { stageKeys != nil && !hasStage }

    /// The columns that identify a group or a partition; nil unless the operator's rows are stored.
    var stageKeys: [Column]? {
        switch kind {
        case .aggregate(_, let keys, _): keys
        case .window(let window): window.keys
        default: nil
        }
    }
}

struct Definition: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case column = "column"
        case sql = "sql"
        case expands = "expands"
    }

    var column: Column
    var sql: String
    /// Whether it calls `unnest`, and so determines the number of rows.
    var expands: Bool = false
}

struct Join: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case left = "left"
        case right = "right"
        case isOuter = "isOuter"
        case keys = "keys"
        case conditions = "conditions"
    }

    struct Key: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case left = "left"
            case right = "right"
            case matchesNulls = "matchesNulls"
        }

        var left: Column
        var right: Column
        var matchesNulls: Bool
    }

    var left: Node
    var right: Node
    /// Whether left rows without a match are kept.
    var isOuter: Bool
    var keys: [Key]
    /// Beyond the keys.
    var conditions: [String] = []
}

struct AggregateState: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case column = "column"
        case call = "call"
        case merge = "merge"
        case extreme = "extreme"
    }

    /// How a stored value follows new and removed rows.
    enum Merge: String, Codable, Sendable {
        case exactSum = "exactSum"
        /// Subtracting would keep rounding errors and NaN, so a removal recomputes the group.
        case floatSum = "floatSum"
        /// Removing the extreme recomputes the group.
        case min = "min", max = "max"
        /// The value at the extreme in the state `extreme`.
        case argMin = "arg_min", argMax = "arg_max"
    }

    var column: Column
    var call: String
    /// Nil if every change recomputes the group.
    var merge: Merge?
    var extreme: Column?
}

struct Window: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case input = "input"
        case keys = "keys"
        case order = "order"
        case definitions = "definitions"
        case isRanking = "isRanking"
        case limit = "limit"
        case isStoredInView = "isStoredInView"
    }

    var input: Node
    var keys: [Column]
    /// The terms of the first function's `ORDER BY`.
    var order: [String]
    var definitions: [Definition]
    /// Whether its only function is a rank, which no later row affects.
    var isRanking: Bool
    /// Rows with a higher rank aren't stored.
    var limit: Int?
    /// Whether the view's table serves as its stage.
    var isStoredInView: Bool?
}

/// The option `freeze_after`.
package struct Freeze: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case timeColumn = "timeColumn"
        case column = "column"
        case bucket = "bucket"
        case outputPosition = "outputPosition"
        case microseconds = "microseconds"
        case bucketSeconds = "bucketSeconds"
    }

    /// Its name in the source.
    package var timeColumn: String
    var column: Column
    /// An expression of `column`.
    var bucket: String
    /// The view's column that has the bucket.
    package var outputPosition: Int
    var microseconds: Int64
    /// The longest that a bucket can be.
    package var bucketSeconds: Double

    /// Whether the buckets that another view has frozen are frozen here too.
    package func keepsFrozenBuckets(of other: Freeze) -> Bool {
        bucket.substituting([column: other.column]) == other.bucket
            && microseconds <= other.microseconds
    }
}

/// A query can't be maintained incrementally.
package struct UnsupportedConstruct: Error {
    package let construct: String

    init(_ construct: String) { self.construct = construct }
}
