internal import MarbleArrow
internal import MarbleFiles
internal import MarbleQuery

/// What one commit does with a batch.
struct BatchPlan: Sendable {
    var table: TableDefinition?
    var truncates: Bool = false
    var writes: [TableDefinition.Write] = []
    /// The reasons, by position in the batch.
    var rejections: [Int: String] = [:]
    /// For a table with a watermark: that column, and the position in the batch of each of its values.
    var eventTimes: (column: ArrowArray, messages: [Int])?
}

/// Decides how a batch's changes are stored, and how the table must change first. It does no I/O.
struct BatchPlanner {
    enum Step {
        case commit(BatchPlan)
        case divide
        /// Creates the table if there is none.
        case add([ArrowField])
        case widen(ArrowField, TableDefinition)
    }

    /// Limits the memory of a batch, in which absent fields take space too.
    static let valueCountMax: Int = 2_000_000
    private static let writeCountMax: Int = 256

    let options: KafkaOptions
    let table: TableDefinition?
    /// False once an attempt to change the table has had no effect.
    let addsColumns: Bool
    /// False if the node can't give an untyped field its type.
    let typesByValues: Bool
    /// Returns why a column can't get a type.
    let refusal: (ArrowField) -> String?

    private var converter: JSONRowConverter {
        options.converter.typingByValues(typesByValues && table?.addsColumns != false)
    }
    private var known: [ArrowField] { table?.schema.fields ?? [] }

    func step(for changes: ChangeSet, messageCount: Int) throws -> Step {
        var set = changes
        if let last = set.truncations.last { set.changes.removeAll { $0.message < last } }
        guard let table else { return try creation(set) }
        guard table.repeatedFieldCount(in: set.text.bytes) <= Self.valueCountMax else {
            return messageCount > 1
                ? .divide
                : .commit(BatchPlan(rejections: [0: "the message has too many nested values"]))
        }
        if !table.hasSQLTypes { set.declared = set.declared.map(\.withoutDeclaredTypes) }
        var converted = try convert(set)
        var refusals: [String] = []
        if table.addsColumns {
            let fields =
                options.ignoresUnknownFields
                ? [] : newFields(set, infers: converted.hasUnknownFields)
            if addsColumns, !fields.isEmpty { return .add(fields) }
            let wider = try widenedFields(set, flawed: converted.flaws.map(\.row), key: table.key)
            if let field = wider.first(where: { refusal($0) == nil }) {
                return .widen(field, table)
            }
            refusals = wider.compactMap(refusal)
        }
        while !converted.flaws.isEmpty {
            set.reject(
                converted.flaws.map { ($0, ([$1] + refusals).joined(separator: "; also, ")) })
            converted = try convert(set)
        }
        let writes = set.changes.isEmpty ? [] : try table.writes(set.changes, converted)
        guard writes.count <= Self.writeCountMax else { return .divide }
        return .commit(
            BatchPlan(
                table: table, truncates: !set.truncations.isEmpty, writes: writes,
                rejections: set.rejections,
                eventTimes: set.changes.isEmpty
                    ? nil
                    : table.watermarkColumn.map {
                        (converted.columns[$0], set.changes.map(\.message))
                    }))
    }

    private func widenedFields(_ set: ChangeSet, flawed: [Int], key: [Int]) throws -> [ArrowField] {
        func fields(_ declared: [ArrowField]) throws -> [ArrowField] {
            try set.withRows {
                try converter.widenedFields(
                    in: $0, flawed: flawed, declared: declared, known: known, key: key)
            }
        }
        let wider = try fields(set.declared)
        guard wider.isEmpty, !flawed.isEmpty, set.hasOpenObjects else { return wider }
        return try fields(set.declared.filter { !$0.type.isNested })
    }

    private func creation(_ changes: ChangeSet) throws -> Step {
        var set = changes
        set.changes.removeAll(where: \.isDelete)
        let fields = set.changes.isEmpty ? [] : newFields(set, infers: true)
        guard fields.isEmpty else { return .add(fields) }
        set.reject(try convert(set).flaws)
        set.reject(
            set.changes.indices.map {
                ($0, "the message has no field from which to create the table")
            })
        return .commit(BatchPlan(rejections: set.rejections))
    }

    private func convert(_ set: ChangeSet) throws -> JSONRowConverter.Conversion {
        try set.withRows { try converter.convert($0, to: known, key: table?.key ?? []) }
    }

    private func newFields(_ set: ChangeSet, infers: Bool) -> [ArrowField] {
        set.withRows {
            converter.newFields(in: infers ? $0 : [], declared: set.declared, known: known)
        }
    }
}
