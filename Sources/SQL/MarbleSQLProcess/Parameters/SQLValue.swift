internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery

/// The value of a parameter as DuckDB takes it.
final class SQLValue {
    private static let decimalDigitCountMax: Int = 38

    private(set) var handle: duckdb_value?

    private init(_ handle: duckdb_value?, of type: ArrowType) throws(FlightError) {
        guard handle != nil else { throw Self.unsupported(type) }
        self.handle = handle
    }

    deinit { duckdb.destroy_value(&handle) }

    /// - Throws: an error whose message continues "parameter 1 …", for a value that SQL can't represent.
    static func make(
        _ parameter: SQLParameter, form: SQLParameterForm, target: SQLParameterTarget,
        on connection: SQLConnection
    ) throws(FlightError) -> SQLValue {
        let parameter: SQLParameter = try target.fitted(parameter)
        guard let literal = literal(parameter, form, target.kind)
        else { return try make(parameter, on: connection) }
        return try SQLValue(literal, of: parameter.field.type)
    }

    /// The value as its literal would be typed; nil if it keeps its own type.
    private static func literal(
        _ parameter: SQLParameter, _ form: SQLParameterForm, _ expected: SQLParameterTarget.Kind?
    ) -> duckdb_value? {
        // Beside a signed integer, DuckDB casts a UHUGEINT to a type that lacks its largest values.
        if expected == .unsignedHugeint, let number = parameter.integer, number >= 0 {
            return duckdb.create_uint64(UInt64(number))
        }
        // An integer's type selects the member of a union, and the length of a bit string.
        if form.contains(.narrowIntegers) || expected == .union || expected == .bit,
            let number = parameter.narrowInteger
        {
            return duckdb.create_int32(number)
        }
        // Elsewhere a UUID is a BLOB, like a column of that Arrow type.
        if expected == .varchar || expected == .uuid, let text = parameter.uuid {
            return string(text)
        }
        // An empty dictionary arrives as a map, which has no cast to a struct.
        if expected == .structure, parameter.value == .map([]) { return string("{}") }
        return form.contains(.strings) ? parameter.string.flatMap(string) : nil
    }

    private static func make(
        _ parameter: SQLParameter, on connection: SQLConnection
    ) throws(FlightError) -> SQLValue {
        let type: ArrowType = parameter.field.type
        let handle: duckdb_value?
        switch parameter.value {
        case .null: handle = duckdb.create_null_value()
        case .bool(let value): handle = duckdb.create_bool(value)
        case .int(let value) where parameter.isBool8: handle = duckdb.create_bool(value != 0)
        case .int(let value): handle = try integer(value, type)
        case .uint(let value): handle = duckdb.create_uint64(value)
        case .double(let value):
            handle =
                type == .float64 ? duckdb.create_double(value) : duckdb.create_float(Float(value))
        case .decimal(let value): handle = decimal(value, parameter.field)
        case .interval(let value):
            handle = duckdb.create_interval(
                duckdb_interval(
                    months: value.months, days: value.days, micros: value.nanoseconds / 1000))
        case .text(let value): handle = string(value)
        case .bytes(let bytes): handle = duckdb.create_blob(bytes, idx_t(bytes.count))
        case .list, .structure, .map, .union: handle = try nested(parameter, on: connection)
        }
        return try SQLValue(handle, of: type)
    }

    private static func unsupported(_ type: ArrowType) -> FlightError {
        FlightError(.unimplemented, "can't be \(type); pass it as a string, and cast that")
    }

    private static func string(_ text: String) -> duckdb_value? {
        duckdb.create_varchar_length(text, idx_t(text.utf8.count))
    }

    // MARK: Nested values

    private static func nested(
        _ parameter: SQLParameter, on connection: SQLConnection
    ) throws(FlightError) -> duckdb_value? {
        var owned: [SQLValue] = []
        defer { withExtendedLifetime(owned) {} }
        func handles(_ items: [SQLParameter]) throws(FlightError) -> [duckdb_value?] {
            for item in items { owned.append(try make(item, on: connection)) }
            return owned.suffix(items.count).map(\.handle)
        }
        let fields: [ArrowField] = parameter.field.type.children
        // DuckDB casts the items to the types that this has.
        let type = try SQLColumnType(
            ArrowField("", described(parameter.field).type), on: connection)
        defer { withExtendedLifetime(type) {} }
        guard duckdb.get_type_id(type.logicalType) != SQLParameterTarget.Kind.varchar.rawValue
        else { return nil }
        switch parameter.value {
        case .list(let values):
            var items = try handles(values.map { SQLParameter($0, fields[0]) })
            var itemType: duckdb_logical_type? = duckdb.list_type_child_type(type.logicalType)
            defer { duckdb.destroy_logical_type(&itemType) }
            return duckdb.create_list_value(itemType, &items, idx_t(values.count))
        case .structure(let values):
            var items = try handles(zip(values, fields).map { SQLParameter($0, $1) })
            return duckdb.create_struct_value(type.logicalType, &items)
        case .map(let entries):
            let parts: [ArrowField] = fields[0].type.children
            var keys = try handles(entries.map { SQLParameter($0.key, parts[0]) })
            var values = try handles(entries.map { SQLParameter($0.value, parts[1]) })
            return duckdb.create_map_value(type.logicalType, &keys, &values, idx_t(entries.count))
        default: return nil
        }
    }

    /// A nested field with the types that its items are bound as.
    private static func described(_ field: ArrowField) throws(FlightError) -> ArrowField {
        // The C API would end the name there.
        guard !field.name.utf8.contains(0) else {
            throw FlightError(.invalidArgument, "has a field whose name contains a NUL character")
        }
        var result: ArrowField = SQLParameter(.null, field).field
        result.name = field.name
        let children = try result.type.children.map(described)
        switch result.type {
        case .list, .largeList, .listView, .largeListView, .fixedSizeList:
            result.type = .list(children[0])
        case .struct: result.type = .struct(children)
        case .map: result.type = .map(entries: children[0], keysSorted: false)
        case .union: throw unsupported(result.type)
        case .float16: result.type = .float32
        default:
            guard let digits = result.type.decimalDigits else { break }
            let (precision, scale) = literalDigits(digits)
            result.type = .decimal128(precision: precision, scale: scale)
        }
        return result
    }

    // MARK: Decimals

    /// The precision and scale of a literal, which has a digit before its point and no exponent, within DuckDB's limit.
    private static func literalDigits(
        _ digits: (precision: Int, scale: Int)
    ) -> (precision: Int, scale: Int) {
        let scale: Int = min(max(digits.scale, 0), decimalDigitCountMax)
        return (min(max(digits.precision - digits.scale, 1) + scale, decimalDigitCountMax), scale)
    }

    private static func decimal(
        _ value: ArrowInt256, _ field: ArrowField
    ) -> duckdb_value? {
        guard let digits = field.type.decimalDigits else { return nil }
        let (precision, scale) = literalDigits(digits)
        guard let unscaled = value.shifted(by: scale - digits.scale)
        else { return nil }
        let lower = UInt64(truncatingIfNeeded: unscaled.low)
        let upper = UInt64(truncatingIfNeeded: unscaled.low >> 64)
        if let number = unscaled.int128 {
            let bits = duckdb_hugeint(lower: lower, upper: Int64(bitPattern: upper))
            if String(number.magnitude).utf8.count <= precision, field.declaredType != .hugeint {
                return duckdb.create_decimal(
                    duckdb_decimal(width: UInt8(precision), scale: UInt8(scale), value: bits))
            }
            return scale == 0 ? duckdb.create_hugeint(bits) : nil
        }
        guard scale == 0, unscaled.high == 0 else { return nil }
        return duckdb.create_uhugeint(duckdb_uhugeint(lower: lower, upper: upper))
    }

    // MARK: Integers and times

    private static func integer(
        _ value: Int64, _ type: ArrowType
    ) throws(FlightError) -> duckdb_value? {
        switch type {
        case .date32, .date64:
            let day = type == .date32 ? value : value.floorDivided(by: 86_400_000).quotient
            guard let days = Int32(exactly: day) else { throw outOfRange }
            return duckdb.create_date(duckdb_date(days: days))
        case .time32(let unit), .time64(let unit):
            let count: Int64 = try micros(value, unit)
            guard value >= 0, count <= 86_400_000_000 else { throw outOfRange }
            return unit == .nanosecond && value % 1000 != 0
                ? duckdb.create_time_ns(duckdb_time_ns(nanos: value))
                : duckdb.create_time(duckdb_time(micros: count))
        case .timestamp(.nanosecond, nil):
            return duckdb.create_timestamp_ns(duckdb_timestamp_ns(nanos: value))
        case .timestamp(let unit, let zone):
            if unit == .nanosecond, value % 1000 != 0, let create = duckdb.create_timestamp_tz_ns {
                return create(duckdb_timestamp_ns(nanos: value))
            }
            let isInfinite: Bool = value.magnitude == Int64.max.magnitude
            let instant = duckdb_timestamp(micros: isInfinite ? value : try micros(value, unit))
            return zone == nil
                ? duckdb.create_timestamp(instant) : duckdb.create_timestamp_tz(instant)
        case .duration(let unit):
            return duckdb.create_interval(
                duckdb_interval(months: 0, days: 0, micros: try micros(value, unit)))
        case .interval:
            return duckdb.create_interval(
                duckdb_interval(months: Int32(clamping: value), days: 0, micros: 0))
        default: return duckdb.create_int64(value)
        }
    }

    private static var outOfRange: FlightError {
        FlightError(.invalidArgument, "is outside the range of SQL's dates, times and intervals")
    }

    /// Nanoseconds are truncated, as DuckDB truncates those of a column.
    private static func micros(_ value: Int64, _ unit: ArrowTimeUnit) throws(FlightError) -> Int64 {
        guard unit != .nanosecond else { return value / 1000 }
        let (count, overflow) = value.multipliedReportingOverflow(by: 1_000_000 / unit.perSecond)
        guard !overflow else { throw outOfRange }
        return count
    }
}
