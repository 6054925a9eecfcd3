/// A table's definition. `UNIQUE` constraints are on (k, u), other indexes on a, retention and the watermark on t, and versions on b.
struct ModelDefinition: Equatable, CustomStringConvertible {
    var columns: [ModelColumn]
    var isKeyed: Bool = false
    var isPartitioned: Bool = false
    var checks: [ModelCheck] = []
    var uniqueNames: Set<String> = []
    var indexNames: Set<String> = []
    var hasRetention: Bool = false
    var keptChangesSeconds: Int64?
    var addsColumns: Bool = false
    var hasVersions: Bool = false
    var hasWatermark: Bool = false

    subscript(role: String) -> ModelColumn? { columns.first { $0.role == role } }

    func names(_ roles: [String]) -> [String] { roles.map { self[$0]?.name ?? $0 } }

    var description: String {
        let flags: [(isSet: Bool, text: String)] = [
            (isKeyed, "key"), (isPartitioned, "partitioned"), (hasRetention, "retention"),
            (addsColumns, "add_columns"), (hasVersions, "version_column"),
            (hasWatermark, "watermark"),
        ]
        var parts: [String] = ["\(columns)"] + flags.filter(\.isSet).map(\.text)
        parts += checks.map { "check (\($0.expression))" }
        parts += uniqueNames.sorted().map { "unique \($0)" }
        parts += indexNames.sorted().map { "index \($0)" }
        if let keptChangesSeconds { parts.append("keep_changes \(keptChangesSeconds) s") }
        return parts.joined(separator: ", ")
    }
}

struct ModelColumn: Equatable, CustomStringConvertible {
    enum Kind: CaseIterable { case int32, int64, time, null }

    /// The column's first name. A rename appends an underscore and a number to it.
    let role: String
    var name: String
    var kind: Kind
    var isNullable: Bool
    var defaultValue: ModelDefault?

    init(
        _ name: String, _ kind: Kind = .int32, isNullable: Bool = true,
        default defaultValue: ModelDefault? = nil
    ) {
        role = String(name.prefix { $0 != "_" })
        (self.name, self.kind, self.isNullable, self.defaultValue) = (
            name, kind, isNullable, defaultValue
        )
    }

    var isKey: Bool { ModelRow.keyRoles.contains(role) }
    var isRequired: Bool { !isNullable && defaultValue == nil }

    var description: String {
        "\(name) \(kind)\(isNullable ? "" : " not null")\(defaultValue.map { " default \($0.rawValue)" } ?? "")"
    }
}

/// The database evaluates the literals itself, and passes the others to its `ExpressionEvaluator`.
enum ModelDefault: String {
    case two = "2"
    case five = "5"
    case length = "length('abc')"
    case now = "now()"

    func value(inStep step: Int) -> Int64 {
        switch self {
        case .two: 2
        case .five: 5
        case .length: 3
        case .now: ModelRow.time(ofStep: step)
        }
    }
}

/// The raw values are the constraints' names.
enum ModelCheck: String, CaseIterable {
    case bound, remainder, either

    var expression: String {
        switch self {
        case .bound: "a < 8"
        case .remainder: "b % 9 <> 8"
        case .either: "a is not null or b is not null"
        }
    }

    var roles: Set<String> {
        switch self {
        case .bound: ["a"]
        case .remainder: ["b"]
        case .either: ["a", "b"]
        }
    }

    func accepts(_ row: ModelRow) -> Bool {
        switch self {
        case .bound: row["a", default: 0] < 8
        case .remainder: row["b", default: 0] % 9 != 8
        case .either: row["a"] != nil || row["b"] != nil
        }
    }
}
