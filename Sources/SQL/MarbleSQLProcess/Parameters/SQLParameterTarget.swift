internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery

/// The type that DuckDB has inferred for a parameter, and to which it casts the value.
struct SQLParameterTarget {
    /// Values of DuckDB's `duckdb_type`.
    enum Kind: duckdb_type {
        case timestamp = 12, date = 13, time = 14, varchar = 17, timestampSeconds = 20
        case timestampMilliseconds = 21, list = 24, structure = 25, map = 26, uuid = 27, union = 28
        case bit = 29, timeWithZone = 30, timestampWithZone = 31, unsignedHugeint = 32, array = 33
        case timeNanoseconds = 39
    }

    /// Nil if the type is unknown, or has no effect on how a value is bound.
    let kind: Kind?
    private let nestedType: ArrowType?

    /// - Parameter arrowType: called only for a nested type.
    init(_ type: duckdb_logical_type?, arrowType: () -> ArrowType?) {
        let kind: Kind? = type.flatMap { Kind(rawValue: duckdb.get_type_id($0)) }
        self.kind = kind
        switch kind {
        case .list, .structure, .map, .array: nestedType = arrowType()
        default: nestedType = nil
        }
    }

    /// The parameter without the nanoseconds that the target can't hold.
    ///
    /// DuckDB truncates those of a string literal, but its casts round, which can move a value into the next day.
    /// - Throws: an error whose message continues "parameter 1 …", for a time that would lose its offset.
    func fitted(_ parameter: SQLParameter) throws(FlightError) -> SQLParameter {
        if kind == .time || kind == .timeNanoseconds, parameter.value != .null,
            parameter.field.declaredType == .timeWithZone
        {
            throw FlightError(
                .invalidArgument,
                "has an offset, which a TIME can't hold; remove the offset, or use TIMETZ")
        }
        switch kind {
        case .timestamp, .date, .time, .timestampSeconds, .timestampMilliseconds, .timeWithZone,
            .timestampWithZone:
            return Self.inMicroseconds(parameter) ?? parameter
        default:
            guard let nestedType else { return parameter }
            return SQLParameter(Self.truncated(parameter, for: nestedType), parameter.field)
        }
    }

    /// Nil unless the parameter is a finite timestamp or a time, in nanoseconds.
    static func inMicroseconds(_ parameter: SQLParameter) -> SQLParameter? {
        guard case .int(let count) = parameter.value, count.magnitude != Int64.max.magnitude
        else { return nil }
        var field: ArrowField = parameter.field
        switch field.type {
        case .timestamp(.nanosecond, let zone):
            field.type = .timestamp(.microsecond, timezone: zone)
        case .time64(.nanosecond): field.type = .time64(.microsecond)
        default: return nil
        }
        return SQLParameter(.int(count.floorDivided(by: 1000).quotient), field)
    }

    /// The value, still of its own type, with whole microseconds wherever the target has no nanoseconds.
    private static func truncated(_ parameter: SQLParameter, for target: ArrowType?) -> ArrowValue {
        guard let target else { return parameter.value }
        let fields: [ArrowField] = parameter.field.type.children
        let first: ArrowType? = target.children.first?.type
        switch (parameter.value, target) {
        case (.int, .timestamp(.nanosecond, _)): return parameter.value
        case (.int, .timestamp), (.int, .date32), (.int, .time64(.microsecond)):
            guard case .int(let count)? = inMicroseconds(parameter)?.value,
                count >= Int64.min / 1000
            else { return parameter.value }
            return .int(count * 1000)
        case (.list(let items), _):
            return .list(items.map { truncated(SQLParameter($0, fields[0]), for: first) })
        case (.structure(let items), _):
            return .structure(
                zip(items, fields).map { item, field in
                    truncated(SQLParameter(item, field), for: member(field.name, of: target))
                })
        case (.map(var entries), .map):
            let parts: [ArrowField] = fields[0].type.children
            for (position, entry) in entries.enumerated() {
                entries[position].key = truncated(
                    SQLParameter(entry.key, parts[0]), for: first?.children.first?.type)
                entries[position].value = truncated(
                    SQLParameter(entry.value, parts[1]), for: first?.children.last?.type)
            }
            return .map(entries)
        default: return parameter.value
        }
    }

    /// The type to which a struct's field is cast.
    private static func member(_ name: String, of target: ArrowType) -> ArrowType? {
        if case .map(let entries, _) = target { return entries.type.children.last?.type }
        return target.children.first { $0.name.lowercased() == name.lowercased() }?.type
    }
}
