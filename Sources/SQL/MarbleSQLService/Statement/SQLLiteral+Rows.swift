internal import MarbleArrow
internal import MarbleDB
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

// Single rows are read and written without DuckDB, which would take longer to begin than they take. Whatever its rules of
// conversion could matter for, is left to it.

/// What decides which literals a column takes.
private struct LiteralColumn {
    let type: ArrowType
    let declaredType: DeclaredType?
    let hasDeclaredTypes: Bool
    /// Whether SQL sees the column as its Arrow type.
    let isPlain: Bool
    /// Those of an `ENUM`.
    let labels: Set<ExactText>

    init(_ field: ArrowField) {
        (type, declaredType) = (field.type, field.declaredType)
        hasDeclaredTypes = field.hasDeclaredTypes
        isPlain = !hasDeclaredTypes && field.extensionName == nil
        labels = if case .enumeration(let labels)? = declaredType { Set(labels) } else { [] }
    }

    /// The value, and the type of one that came as a parameter.
    private func given(_ literal: SQLLiteral, _ row: Int, of parameters: ArrowRecordBatch?) -> (
        ArrowValue, ArrowType?
    )? {
        switch literal {
        case .null: return (.null, nil)
        case .bool(let value): return (.bool(value), nil)
        case .integer(let value): return (.int(value), nil)
        case .number(let value): return (.double(value), nil)
        case .text(let value): return (.text(value), nil)
        case .parameter(let position):
            guard let parameters, parameters.columns.indices.contains(position) else { return nil }
            let column = parameters.columns[position]
            if column.type == type { return (column.value(at: row), type) }
            let parameter = SQLParameter(position, row: row, of: parameters)
            return (parameter.value, parameter.field.type)
        }
    }

    /// The value as a column stores it, if DuckDB's conversion is certain to be the same.
    func value(_ literal: SQLLiteral, _ row: Int, of parameters: ArrowRecordBatch?) -> ArrowValue? {
        guard let (original, given) = given(literal, row, of: parameters) else { return nil }
        guard let value = held(original, given) else {
            return isPlain ? respelled(original, given) : nil
        }
        guard hasDeclaredTypes, value != .null else { return value }
        guard case .text(let text) = value else { return nil }
        return switch declaredType {
        case .uuid: UUIDText.canonical(text).map { .text($0) }
        case .enumeration: labels.contains(text.exact) ? value : nil
        case .json: JSONSyntax.isValid(text) ? value : nil
        default: nil
        }
    }

    /// The integer or date that a value of another type denotes exactly, so that a cast and a comparison agree on it.
    private func respelled(_ value: ArrowValue, _ given: ArrowType?) -> ArrowValue? {
        switch (value, given) {
        case (.decimal(let number), .decimal128(_, let scale)?)
        where type.isWholeNumber && (0...18).contains(scale):
            return number.shifted(by: -scale)?.int128.flatMap { Int64(exactly: $0) }.map {
                .int($0)
            }
        case (.text(let text), _) where type.isWholeNumber:
            guard let number = Int64(text), String(number) == text else { return nil }
            return type.integerLimits?.contains(number) == true ? .int(number) : nil
        case (.text(let text), _) where type == .date32 && text.utf8.count == 10:
            guard let day = TimeText.date(text).flatMap({ Int64(exactly: $0) }),
                ArrowValueText.text(.int(day), type) == text
            else { return nil }
            return .int(day)
        default: return nil
        }
    }

    /// The value, if a column of the type holds it as it is.
    private func held(_ value: ArrowValue, _ given: ArrowType?) -> ArrowValue? {
        if value == .null || given == type { return value }
        switch (value, given, type) {
        // A narrow key is announced as a double, and not every driver returns the metadata of `NumberParameter`.
        case (.double(let number), .float64?, _) where type.isNarrowInteger:
            return Int32(exactly: number).map { .int(Int64($0)) }
        case (_, .timestamp(let unit, .some)?, .timestamp(let stored, .some)) where unit == stored:
            return value
        case (.int(let count), .duration(.microsecond)?, .duration(.nanosecond)):
            let (nanoseconds, overflow) = count.multipliedReportingOverflow(by: 1000)
            return overflow ? nil : .int(nanoseconds)
        case (
            .decimal(let number), .decimal128(let digits, let scale)?,
            .decimal128(let precision, let stored)
        )
        where scale >= 0 && scale <= stored && digits - scale <= precision - stored:
            return number.shifted(by: stored - scale).map { .decimal($0) }
        default: break
        }
        guard given == nil || given?.isPlainNumber == true || given == .utf8 else { return nil }
        return switch (value, type) {
        case (.bool, .bool), (.double, .float64): value
        case (.text, _): type.isText ? value : nil
        case (.int, _), (.uint, _): type.isPlainNumber ? value : nil
        default: nil
        }
    }

    /// The same as a condition's parameter.
    func scanParameter(_ literal: SQLLiteral, _ parameters: ArrowRecordBatch?) -> ScanParameter? {
        switch value(literal, 0, of: parameters) {
        case .int(let number) where type.isWholeNumber: .number(String(number))
        case .uint(let number) where type.isWholeNumber: .number(String(number))
        case .text(let text) where type == .utf8: .text(text)
        default: nil
        }
    }
}

/// A literal for each of some columns.
struct LiteralRow: Sendable {
    let schema: ArrowSchema
    private let items: [(literal: SQLLiteral, column: LiteralColumn)]

    init(_ literals: [SQLLiteral], of schema: ArrowSchema) {
        self.schema = schema
        items = Array(zip(literals, schema.fields.map(LiteralColumn.init)))
    }

    /// Nil if a value is null, or DuckDB has to convert it.
    func values(with parameters: ArrowRecordBatch?) -> [ArrowValue]? {
        let values = items.map { $1.value($0, 0, of: parameters) ?? .null }
        return values.contains(.null) ? nil : values
    }
}

extension Sequence<SQLLiteral> {
    /// Whether the statement has as many parameters as were given.
    func takes(_ parameters: ArrowRecordBatch?) -> Bool {
        let positions = compactMap { literal -> Int? in
            if case .parameter(let position) = literal { position } else { nil }
        }
        return Set(positions) == Set(0..<(parameters?.columns.count ?? 0))
    }
}

extension ArrowType {
    fileprivate var isPlainNumber: Bool { isWholeNumber || self == .float64 }

    /// Whether DuckDB gives values of the type as the type itself.
    fileprivate var isKept: Bool {
        switch self {
        case .bool, .float32, .utf8, .date32, .timestamp(.microsecond, nil): true
        default: isPlainNumber
        }
    }

    /// The same for a result in stored form, apart from the names of zones and items.
    fileprivate var isKeptWhenStored: Bool {
        switch self {
        case .binary, .time64(.microsecond), .timestamp(.microsecond, _), .timestamp(_, nil): true
        case .decimal128(let precision, let scale): (0...precision).contains(scale)
        case .list(let item): item.extensionName == nil && item.type.isKeptWhenStored
        default: isKept
        }
    }
}

extension SQLInsert {
    /// The rows that it writes, once for each row of parameters; nil if DuckDB has to find them.
    func rows(
        for table: DatabaseState.TableOutline, _ parameters: ArrowRecordBatch?
    ) -> ArrowRecordBatch? {
        guard let values, conflict == nil, !isIgnoring, returning == nil else { return nil }
        let fields = table.schema.fields
        let names = columns ?? fields.map(\.name)
        // Of names that differ in case, DuckDB knows which is meant.
        let positions = names.map { table.schema.index(of: $0) }
        guard Set(positions).count == names.count, !positions.contains(nil),
            values.width == names.count,
            !isReplacing || names.count == fields.count,
            values.parameterUses.count == parameters?.columns.count ?? 0,
            values.parameterUses.keys.allSatisfy({ $0 < values.parameterUses.count })
        else { return nil }
        var sources = [Int?](repeating: nil, count: fields.count)
        for (source, position) in positions.enumerated() { sources[position ?? 0] = source }
        return table.schema.rows(of: values.allSatisfy, at: sources, parameters)
    }

    /// Estimates the size of those rows, which omitted columns and repeated parameters make larger than the statement.
    func rowByteCount(for table: DatabaseState.TableOutline, _ parameters: ArrowRecordBatch?) -> Int
    {
        guard let values else { return 0 }
        let runCount = parameters?.rowCount ?? 1
        var byteCount = runCount * values.textByteCount
        for (position, column) in (parameters?.columns ?? []).enumerated()
        where column.type.byteWidth == nil {
            byteCount += (values.parameterUses[position] ?? 0) * column.byteCount
        }
        guard runCount * values.count > 1 else { return byteCount }
        let width = table.schema.fields.reduce(0) { sum, field in
            sum
                + (field.type.byteWidth ?? (field.type.isText ? 4 : field.type.nullByteCount)
                    + (field.defaultExpression?.utf8.count ?? 0))
        }
        return byteCount + runCount * values.count * width
    }
}

extension ArrowSchema {
    /// The lists as rows, once for each row of parameters; nil if DuckDB has to convert or refuse a value.
    ///
    /// - Parameter sources: each column's position in a list, or nil for its default. Without them, a list has all columns.
    fileprivate func rows(
        of allLists: (([SQLLiteral]) -> Bool) -> Bool, at sources: [Int?]? = nil,
        _ parameters: ArrowRecordBatch?
    ) -> ArrowRecordBatch? {
        let sources = sources ?? Array(fields.indices)
        let columns = fields.map(LiteralColumn.init)
        // Nil for a default that DuckDB has to evaluate.
        let defaults: [ArrowValue?] = zip(fields, sources).map { field, source in
            guard source == nil, let omitted = ColumnDefault(field) else { return ArrowValue.null }
            return omitted.value
        }
        var rows = ArrowRecordBatchBuilder(schema: self)
        for row in 0..<(parameters?.rowCount ?? 1) {
            let isConverted = allLists { list in
                for (column, source) in sources.enumerated() {
                    let value: ArrowValue? =
                        if let source {
                            columns[column].value(list[source], row, of: parameters)
                        } else { defaults[column] }
                    guard let value else { return false }
                    rows.columns[column].append(value)
                }
                return true
            }
            guard isConverted else { return nil }
        }
        return try? rows.makeBatch()
    }
}

extension SQLPointChange {
    /// The keys of the rows that it is about, one for each row of parameters; nil if DuckDB has to find them.
    func keys(
        of table: DatabaseState.TableOutline, _ parameters: ArrowRecordBatch?
    ) -> ArrowRecordBatch? {
        guard (assignments.map(\.value) + values.map(\.value)).takes(parameters) else {
            return nil
        }
        return Self.keys(with: values, of: table, parameters)
    }

    /// The keys that a condition's values form; nil unless they are exactly the primary key.
    static func keys(
        with values: [(column: String, value: SQLLiteral)], of table: DatabaseState.TableOutline,
        _ parameters: ArrowRecordBatch?
    ) -> ArrowRecordBatch? {
        guard !table.primaryKey.isEmpty, values.count == table.primaryKey.count else { return nil }
        let positions = table.primaryKey.compactMap { table.schema.index(of: $0) }
        let literals = table.primaryKey.compactMap { key in
            values.first { $0.column == key }?.value
        }
        guard literals.count == values.count,
            let keys = table.schema.select(positions).rows(of: { $0(literals) }, parameters),
            // In SQL, 0.0 and -0.0 are equal.
            keys.columns.allSatisfy({ $0.nullCount == 0 && $0.type != .float64 })
        else { return nil }
        return keys
    }

    /// Whether a new value depends on the row's old one.
    var readsRow: Bool { assignments.contains { $0.operation != .set } }

    /// The rows after the update; nil if DuckDB has to compute them, or has to report why it can't.
    ///
    /// - Parameter found: for each row, the row of parameters that has its key.
    func updated(
        _ rows: ArrowRecordBatch, found: [Int], of table: DatabaseState.TableOutline,
        _ parameters: ArrowRecordBatch?
    ) -> ArrowRecordBatch? {
        let positions = assignments.compactMap { table.schema.index(of: $0.column) }
        guard positions.count == assignments.count, Set(positions).count == positions.count,
            let operands = table.schema.select(positions).rows(
                of: { $0(assignments.map(\.value)) }, parameters),
            let values = try? operands.take(rows: found)
        else { return nil }
        var columns = rows.columns
        for (source, position) in positions.enumerated() {
            let (operation, operand) = (assignments[source].operation, values.columns[source])
            guard
                let column = operation == .set
                    ? operand : columns[position].adding(operand, isNegated: operation == .subtract)
            else { return nil }
            columns[position] = column
        }
        return try? ArrowRecordBatch(schema: rows.schema, columns: columns)
    }
}

extension ArrowArray {
    /// The sums or differences with another column of the same type; nil on an overflow, and for types whose arithmetic is left
    /// to DuckDB.
    fileprivate func adding(_ other: ArrowArray, isNegated: Bool) -> ArrowArray? {
        guard [.int8, .int16, .int32, .int64, .float64].contains(type) else { return nil }
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("", type)]))
        for row in 0..<length {
            switch (value(at: row), other.value(at: row)) {
            case (.int(let left), .int(let right)):
                let (result, overflow) =
                    isNegated
                    ? left.subtractingReportingOverflow(right) : left.addingReportingOverflow(right)
                guard !overflow else { return nil }
                rows.columns[0].append(.int(result))
            case (.double(let left), .double(let right)):
                let result = isNegated ? left - right : left + right
                guard result.isFinite else { return nil }
                rows.columns[0].append(.double(result))
            default: rows.columns[0].appendNull()
            }
        }
        // Fails if a value doesn't fit the type.
        return try? rows.makeBatch().columns[0]
    }
}

extension SQLPointQuery {
    /// Whether it finds at most one row, in a known shard.
    func hasKey(of table: DatabaseState.TableOutline) -> Bool { hasValues(for: table.primaryKey) }

    private func hasValues(for columns: [String]) -> Bool {
        !columns.isEmpty && columns.allSatisfy { column in values.contains { $0.column == column } }
    }

    /// What finds the rows; nil if DuckDB has to.
    ///
    /// - Parameter isStored: whether the result has the types that a table would store.
    func request(
        for table: DatabaseState.TableOutline, _ parameters: ArrowRecordBatch?,
        isStored: Bool = false
    ) -> ScanRequest? {
        let schema = table.schema
        let columns = columns ?? schema.fields.map(\.name)
        let fields = columns.compactMap(schema.index(of:)).map { schema.fields[$0] }
        let indexes = table.options.unique + table.options.indexes
        guard parameters?.rowCount ?? 1 == 1, values.map(\.value).takes(parameters),
            Set(columns).count == columns.count, fields.count == columns.count,
            fields.allSatisfy({
                isStored
                    ? $0.type.isKeptWhenStored : $0.type.isKept && $0.declaredType != .timeWithZone
            }),
            hasKey(of: table) || indexes.contains(where: { hasValues(for: $0.columns) })
        else { return nil }
        var request = ScanRequest(table: table.name)
        request.columns = columns
        request.isUnordered = true
        var conditions: [String] = []
        for (column, literal) in values {
            guard let position = schema.index(of: column),
                let value = LiteralColumn(schema.fields[position]).scanParameter(
                    literal, parameters)
            else { return nil }
            conditions.append("\(column.sqlName) = ?")
            request.parameters.append(value)
        }
        request.condition = conditions.joined(separator: " and ")
        return request
    }
}
