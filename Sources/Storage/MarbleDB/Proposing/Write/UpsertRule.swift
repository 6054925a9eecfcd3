import MarbleArrow
import MarbleQuery

/// What the upserts of a stream become if a sequence or a UUID function supplies columns that the stream omits. They
/// must neither replace an unrelated row nor give an existing one a new identity.
struct UpsertRule: Sendable {
    enum Method: Sendable, Equatable {
        /// The rows replace those with the same keys.
        case replace
        /// A batch fails if one of its keys exists.
        case insert
        /// Existing rows keep their values in the columns at these positions, which ascend.
        case merge(keeping: [Int])
    }

    private(set) var method: Method = .replace
    /// Whether a sequence supplies a part of the key.
    private(set) var generatesKey: Bool = false
    /// The omitted columns whose values a sequence or a UUID function supplies, and that an existing row keeps.
    private(set) var identities: [String] = []

    private static let uuidFunctions: Set<String> = ["uuid", "uuidv4", "uuidv7", "gen_random_uuid"]

    /// The rule for a stream that omits no such column.
    init() {}

    /// - Parameter defaults: of the columns that the stream omits.
    init(omitting defaults: [ColumnDefault], of table: Table) {
        let numbered: [String] = defaults.map(\.field).filter { !$0.sequenceNames.isEmpty }
            .map(\.name)
        generatesKey = numbered.contains { table.primaryKey.contains($0) }
        if generatesKey { method = .insert }
        guard table.isKeyed, !generatesKey else { return }
        var random: [String] = defaults.map(\.field).filter(Self.generatesUUID).map(\.name)
        // A row with a new UUID in its key replaces none.
        if random.contains(where: { table.primaryKey.contains($0) }) { random = [] }
        // A version must grow with each write.
        identities = (numbered + random).filter { $0 != table.options.versionColumn }
        if !identities.isEmpty { method = Self.method(keeping: identities, of: table) }
    }

    /// Whether a sequence or a UUID function supplies a column.
    static func identifiesRows(_ field: ArrowField) -> Bool {
        !field.sequenceNames.isEmpty || generatesUUID(field)
    }

    /// Whether a column's default calls a UUID function, as `'user_' || uuid()` does.
    private static func generatesUUID(_ field: ArrowField) -> Bool {
        guard let text = field.defaultExpression?.lowercased() else { return false }
        // Every second part is a string literal.
        let parts = text.split(separator: "'", omittingEmptySubsequences: false)
        let code = stride(from: 0, to: parts.count, by: 2).map { parts[$0] }.joined(separator: "'")
        return code.split(separator: "(").dropLast().contains { before in
            let name = before.reversed().drop { $0.isWhitespace || $0 == "\"" }
                .prefix { $0.isLetter || $0.isNumber || $0 == "_" }
            return uuidFunctions.contains(String(name.reversed()))
        }
    }

    /// Generated columns and checks are evaluated before the existing rows are known. One that combines a kept value
    /// with a written one can therefore be evaluated only for new rows.
    private static func method(keeping identities: [String], of table: Table) -> Method {
        var kept: Set<String> = Set(identities)
        func usesKept(_ columns: [String]) -> Bool { columns.contains { kept.contains($0) } }
        func usesWritten(_ columns: [String]) -> Bool {
            columns.contains { !kept.contains($0) && !table.primaryKey.contains($0) }
        }
        for field in table.schema.fields {
            guard let inputs = field.generation?.columns, usesKept(inputs) else { continue }
            guard !usesWritten(inputs) else { return .insert }
            kept.insert(field.name)
        }
        for check in table.options.checks where usesKept(check.columns) {
            guard !usesWritten(check.columns) else { return .insert }
        }
        let fields: [ArrowField] = table.schema.fields
        return .merge(keeping: fields.indices.filter { kept.contains(fields[$0].name) })
    }
}
