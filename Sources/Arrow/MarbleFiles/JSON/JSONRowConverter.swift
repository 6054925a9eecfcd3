package import MarbleArrow

/// Converts the JSON objects of a stream to a table's columns, by the rules of an import. It does no I/O.
///
/// A stream's batches have arbitrary boundaries, so no row affects how another one is read.
package struct JSONRowConverter: Sendable {
    package struct Row {
        package var text: UnsafeRawBufferPointer
        /// Whether only the primary key is required.
        package var isKey: Bool

        package init(_ text: UnsafeRawBufferPointer, isKey: Bool) {
            (self.text, self.isKey) = (text, isKey)
        }
    }

    package struct Conversion {
        /// One for each of the table's columns; empty if there are flaws.
        package var columns: [ArrowArray] = []
        /// By row, the columns with a default that it lacks. They are null in `columns`.
        package var omitted: [Int: [Int]] = [:]
        package var flaws: [(row: Int, reason: String)] = []
        package var hasUnknownFields: Bool = false
    }

    /// The cluster's limit for tables that writes extend.
    static let columnCountMax: Int = 1000
    private static let nameByteCountMax: Int = 255
    private static let depthMax: Int = 16
    /// These limit the memory of a conversion to wider types.
    private static let trialRowCount: Int = 16
    private static let trialValueCountMax: Int = 2_000_000

    private var options: ValueOptions
    private let ignoresUnknownFields: Bool

    package init(options: ImportOptions, ignoresUnknownFields: Bool) {
        var values = options.values
        values.droppedMembers = ignoresUnknownFields ? .all : .nulls
        (self.options, self.ignoresUnknownFields) = (values, ignoresUnknownFields)
    }

    /// - Parameter isEnabled: whether new fields without a value are untyped, and the first value of one requires a widening.
    package func typingByValues(_ isEnabled: Bool) -> JSONRowConverter {
        var converter = self
        converter.options.typesByValues = isEnabled
        return converter
    }

    /// The columns after a table has followed some rows: the known ones with wider types, and then the new ones.
    ///
    /// - Parameter isSelective: whether rows that this converter rejects anyway have no effect. An import accepts more, by guessing.
    func evolved(_ known: [ArrowField], key: [String], for rows: [Row], isSelective: Bool) throws
        -> [ArrowField]
    {
        var fields =
            known + (ignoresUnknownFields ? [] : newFields(in: rows, declared: [], known: known))
        let positions = key.compactMap { fields.position(matching: $0) }
        let step = max(Self.trialValueCountMax / max(ArrowSchema(fields).nestedColumnCount, 1), 1)
        for start in stride(from: 0, to: rows.count, by: step) {
            let part = Array(rows[start...].prefix(step))
            let flawed = try convert(part, to: fields, key: positions).flaws.map(\.row)
            for field in try widenedFields(
                in: part, flawed: flawed, declared: [], known: fields, key: positions,
                isSelective: isSelective)
            {
                if let position = fields.firstIndex(where: { $0.name == field.name }) {
                    fields[position] = field
                }
            }
        }
        return fields
    }

    /// The columns that `known` lacks: declared ones, and those with a value other than null. Invalid rows are skipped.
    package func newFields(in rows: [Row], declared: [ArrowField], known: [ArrowField])
        -> [ArrowField]
    {
        let whole: ValueProfile = ValueProfile(isRow: true)
        var cache: MemberCache<ValueProfile?> = MemberCache()
        var members: [(key: Bytes, value: Bytes)] = []
        func profile(_ key: [UInt8]) -> ValueProfile? {
            let isKnown: Bool =
                known.position(matching: String(decoding: key, as: UTF8.self)) != nil
            return isKnown || whole.fields.count > Self.columnCountMax ? nil : whole.member(key)
        }
        for row in rows
        where !row.isKey && (try? JSONMessage.parse(row.text, into: &members)) != nil {
            for (position, member) in members.enumerated() {
                try? cache.value(for: member.key, at: position, profile)?
                    .add(json: member.value, at: Place(file: 0, offset: 0), options.datePatterns)
            }
        }
        let found: [ArrowField] = whole.fields.compactMap { name, profile in
            declared.position(matching: name).map { declared[$0] }
                ?? (profile.isEmpty ? nil : ArrowField(name, infer(profile)))
        }
        var names: Set<String> = Set(known.map { $0.name.lowercased() })
        return (found + declared)
            .filter { Self.isUsable($0.name) && names.insert($0.name.lowercased()).inserted }
            .prefix(max(Self.columnCountMax - known.count, 0))
            .map { Self.isUsable($0.type, after: nil) ? $0 : ArrowField($0.name, .utf8) }
    }

    /// The columns that need a wider type, because a schema declares one, or because it lets a flawed row be stored.
    package func widenedFields(
        in rows: [Row], flawed: [Int], declared: [ArrowField], known: [ArrowField], key: [Int],
        isSelective: Bool = true
    ) throws -> [ArrowField] {
        let widening = StreamWidening(addsFields: !ignoresUnknownFields)
        var (fields, fixed) = (known, Set(key))
        for field in declared {
            guard let position = known.position(matching: field.name) else { continue }
            fields[position] = widening.widen(known[position], for: field)
            // A union of several types is declared as text, which says nothing about a column of another type.
            if field.type != .utf8 { fixed.insert(position) }
        }
        func widened(for rows: [Row]) -> [ArrowField] {
            var wider = fields
            for (name, values) in StreamWidening.members(of: rows.map(\.text)) {
                guard let position = known.position(matching: name), !fixed.contains(position)
                else { continue }
                let field = widening.widen(wider[position], for: values, infer: infer)
                // Each item of a list takes the space of all its fields.
                let width = ArrowSchema(field.type.children).nestedColumnCount
                let itemCount = values.map { $0.count { $0 == UInt8(ascii: ",") } }.max() ?? 0
                let fits =
                    width <= Self.columnCountMax && width * itemCount <= Self.trialValueCountMax
                    && Self.isUsable(field.type, after: known[position].type)
                // Untyped fields can at least become strings.
                wider[position] =
                    fits
                    ? field
                    : StreamWidening(addsFields: false).widen(wider[position], for: values) { _ in
                        .utf8
                    }
            }
            return wider
        }
        let trial = widened(for: flawed.map { rows[$0] })
        if trial != fields {
            // A row that is rejected anyway must not change the table. The rows that fit must continue to do so.
            var hopeless: Set<Int> = []
            for start in stride(from: 0, to: isSelective ? flawed.count : 0, by: Self.trialRowCount)
            {
                let part = flawed[start...].prefix(Self.trialRowCount).map { rows[$0] }
                for flaw in try convert(part, to: trial, key: key).flaws {
                    hopeless.insert(flawed[start + flaw.row])
                }
            }
            fields = widened(for: rows.indices.filter { !hopeless.contains($0) }.map { rows[$0] })
        }
        return zip(fields, known).filter { $0 != $1 && Self.isUsable($0.type, after: $1.type) }.map(
            \.0)
    }

    private func infer(_ values: [Bytes]) -> ArrowType {
        let profile = ValueProfile()
        for value in values {
            try? profile.add(json: value, at: Place(file: 0, offset: 0), options.datePatterns)
        }
        return infer(profile)
    }

    private func infer(_ profile: ValueProfile) -> ArrowType {
        // The order of day and month would depend on other rows.
        guard profile.scalars.dates.ambiguousSeparator == 0 else { return .utf8 }
        return (try? planner().infer("", profile)) ?? .utf8
    }

    private func planner() -> ColumnPlanner {
        ColumnPlanner(profiles: [], options: options) { _ in "" }
    }

    private static func isUsable(_ name: String) -> Bool {
        (1...nameByteCountMax).contains(name.utf8.count) && name.utf8.allSatisfy { $0 >= 0x20 }
    }

    /// - Parameter old: the type that it widens, whose names may already differ only in case.
    static func isUsable(_ type: ArrowType, after old: ArrowType?, depth: Int = 0) -> Bool {
        func twinCount(_ fields: [ArrowField]) -> Int {
            fields.count - Set(fields.map { $0.name.lowercased() }).count
        }
        let fields: [ArrowField] = type.children
        return depth < depthMax && type != .struct([])
            && twinCount(fields) <= twinCount(old?.children ?? [])
            && fields.enumerated().allSatisfy { place, field in
                // A widening appends its new fields.
                let earlier = old?.children.dropFirst(place).first?.type
                return isUsable(field.name)
                    && isUsable(field.type, after: earlier, depth: depth + 1)
            }
    }

    /// - Parameter key: the positions of the primary key's columns.
    package func convert(_ rows: [Row], to fields: [ArrowField], key: [Int]) throws -> Conversion {
        let planner: ColumnPlanner = planner()
        let plans: [ColumnPlan] = try fields.enumerated().map {
            ColumnPlan(
                field: $1, reader: try planner.reader($1.name, $1, nil),
                isKey: key.contains($0),
                roundsFloats: options.roundsFloats)
        }
        let readers: [ValueReader] = plans.map(\.reader)
        let hasDefault: [Bool] = fields.map {
            $0.metadata["marble.default"] != nil || $0.hasDefault
        }
        let positions: [[UInt8]: Int] = Dictionary(
            fields.enumerated().map { (Array($1.name.utf8), $0) }, uniquingKeysWith: min)
        var builders: [ArrowColumnBuilder] = readers.map {
            ArrowColumnBuilder($0.type, expectedCount: rows.count)
        }
        var (result, cache): (Conversion, MemberCache<Int?>) = (Conversion(), MemberCache())
        var members: [(key: Bytes, value: Bytes)] = []
        var values: [Bytes?] = Array(repeating: nil, count: fields.count)

        func findValues(_ row: Row) throws {
            try JSONMessage.parse(row.text, into: &members)
            for column in values.indices { values[column] = nil }
            for (position, (name, value)) in members.enumerated() {
                let column: Int? = try? cache.value(for: name, at: position) {
                    positions[$0] ?? fields.position(matching: String(decoding: $0, as: UTF8.self))
                }
                guard let column else {
                    if ignoresUnknownFields || value[0] == UInt8(ascii: "n") { continue }
                    result.hasUnknownFields = true
                    throw FileError(
                        "the table has no column \(name.shown); add it, or specify \(Wording.option("ignore-unknown-fields"))"
                    )
                }
                guard values[column] == nil else {
                    throw FileError("the field \(name.shown) occurs twice")
                }
                values[column] = value
            }
        }

        func appendValues(_ number: Int, isKey: Bool) throws {
            for column in values.indices {
                do throws(ValueFlaw) {
                    if let value = values[column], value[0] != UInt8(ascii: "n") {
                        try readers[column].append(json: value, to: builders[column])
                    } else if isKey
                        ? !plans[column].isKey : values[column] == nil && hasDefault[column]
                    {
                        builders[column].appendNull()
                        if !isKey { result.omitted[number, default: []].append(column) }
                    } else {
                        try plans[column].appendNull(to: builders[column])
                    }
                } catch {
                    // The builder may hold part of a nested value.
                    builders[column] = ArrowColumnBuilder(readers[column].type)
                    throw FileError(plans[column].message(error))
                }
            }
        }

        for (number, row) in rows.enumerated() {
            do {
                try findValues(row)
                try appendValues(number, isKey: row.isKey)
            } catch let error as FileError { result.flaws.append((number, error.message)) }
        }
        if result.flaws.isEmpty { result.columns = try builders.map { try $0.makeArray() } }
        return result
    }
}
