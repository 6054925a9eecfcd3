/// The type that an expression has in PostgreSQL.
package struct ValueType: Sendable, Equatable {
    /// The raw values are PostgreSQL's names. The numbers are in the order of their implicit casts.
    package enum Base: String, Sendable {
        case int2, int4, int8, numeric, float4, float8
        case bool, text, bytea, uuid, json, jsonb
        case date, timestamp, timestamptz, time, timetz, interval
        /// A string literal, null or parameter, which gets its type from its context.
        case unknown
        case record
        /// Any type without rules, such as an enum or a struct.
        case other
    }

    package var base: Base
    package var isArray: Bool = false
    /// For a `numeric`, this is at least the number of decimals that DuckDB stores. It is 9 for a time with nanoseconds.
    package var scale: Int = 0
    /// This is false for a `numeric` whose number of decimals depends on the value in PostgreSQL.
    var hasFixedScale: Bool = true
    /// For an enum, this is its type in DuckDB. Functions treat its values as `text`.
    package var enumeration: String?

    /// This is the scale of quotients, and of other numbers that PostgreSQL stores without a fixed one.
    static let openScale: Int = 16
    package static let openNumeric: ValueType = ValueType(.numeric, scale: openScale).loosened
    static let bool: ValueType = ValueType(.bool)
    static let text: ValueType = ValueType(.text)
    package static let unknown: ValueType = ValueType(.unknown)
    package static let other: ValueType = ValueType(.other)

    private static let numbers: [Base] = [.int2, .int4, .int8, .numeric, .float4, .float8]
    private static let moments: [Base] = [.date, .timestamp, .timestamptz]
    private static let duckDBNames: [Base: String] = [
        .int2: "SMALLINT", .int4: "INTEGER", .int8: "BIGINT", .float4: "REAL", .float8: "DOUBLE",
        .bool: "BOOLEAN", .text: "VARCHAR", .unknown: "VARCHAR", .jsonb: "JSON",
    ]
    private static let synonyms: [String: Base] = [
        "smallint": .int2, "int": .int4, "integer": .int4, "bigint": .int8, "decimal": .numeric,
        "dec": .numeric, "real": .float4, "float": .float8, "double": .float8, "boolean": .bool,
        "varchar": .text, "bpchar": .text, "char": .text, "character": .text, "name": .text,
        "smallserial": .int2, "serial": .int4, "bigserial": .int8,
    ]

    package init(_ base: Base, isArray: Bool = false, scale: Int = 0) {
        (self.base, self.isArray, self.scale) = (base, isArray, scale)
    }

    /// Returns the type with one of PostgreSQL's names, in lowercase.
    package init(named name: String) {
        let base: Base = Base(rawValue: name) ?? Self.synonyms[name] ?? .other
        self = base == .numeric ? .openNumeric : ValueType(base)
    }

    var element: ValueType {
        var element: ValueType = self
        element.isArray = false
        return element
    }

    /// Arrays of several dimensions have no rules.
    package var array: ValueType {
        guard !isArray, base != .record, base != .other else { return .other }
        var array: ValueType = self
        array.isArray = true
        return array
    }

    var loosened: ValueType {
        var loose: ValueType = self
        loose.hasFixedScale = false
        return loose
    }

    /// Whether this is one of some types, and not an array of it.
    func `is`(_ bases: Base...) -> Bool { !isArray && bases.contains(base) }

    var isNumber: Bool { !isArray && Self.numbers.contains(base) }
    var isInteger: Bool { self.is(.int2, .int4, .int8) }

    /// PostgreSQL favors these types if several functions accept an argument.
    var isPreferred: Bool { self.is(.float8, .text, .timestamptz) }

    /// Whether both are the same type in PostgreSQL, whatever their scales.
    func matches(_ other: ValueType) -> Bool { base == other.base && isArray == other.isArray }

    /// Whether PostgreSQL casts this type to another implicitly. JSON's two types share their storage, and so convert both ways.
    func converts(to other: ValueType) -> Bool {
        if self.is(.unknown) || matches(other) { return true }
        guard isArray == other.isArray else { return false }
        for chain in [Self.numbers, Self.moments] {
            guard let own = chain.firstIndex(of: base),
                let target = chain.firstIndex(of: other.base)
            else { continue }
            return own < target
        }
        return switch (base, other.base) {
        case (.unknown, _), (.json, .jsonb), (.jsonb, .json), (.time, .interval), (.time, .timetz):
            true
        default: false
        }
    }

    /// Returns the type to which PostgreSQL converts the alternatives of `CASE` or `UNION`; nil if there is none.
    static func common(_ types: some Sequence<ValueType>) -> ValueType? {
        var result: ValueType = .unknown
        for type in types where !type.is(.unknown) {
            let previous: ValueType = result
            if previous.converts(to: type), previous.base != .jsonb {
                result = type
            } else if !type.converts(to: previous) {
                return nil
            }
            if !previous.is(.unknown), previous.enumeration != type.enumeration {
                result.enumeration = nil
            }
            guard result.base == .numeric, !previous.is(.unknown) else { continue }
            result.scale = max(previous.scale, type.scale)
            result.hasFixedScale =
                previous.hasFixedScale && type.hasFixedScale && previous.scale == type.scale
        }
        return result
    }

    var name: String { (base == .other ? "another type" : base.rawValue) + (isArray ? "[]" : "") }

    /// Nil for a type that has no name in a cast.
    var duckDBName: String? {
        guard base != .other, base != .record else { return nil }
        let name: String =
            base == .numeric
            ? "DECIMAL(38, \(scale))" : Self.duckDBNames[base] ?? base.rawValue.uppercased()
        return name + (isArray ? "[]" : "")
    }
}
