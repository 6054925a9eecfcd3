internal import MarbleArrow
internal import MarbleQuery

/// Which parameters are bound as their literals would be typed, instead of with their own types.
///
/// DuckDB adapts a literal to its context, but never narrows a parameter. A statement first runs with the wide types, with which
/// `? * ?` doesn't overflow at 32 bits. If DuckDB rejects those types, as in `round(price, ?)`, it runs with another form.
struct SQLParameterForm: OptionSet {
    let rawValue: UInt8

    /// Integers that fit are `INTEGER`.
    static let narrowIntegers = SQLParameterForm(rawValue: 1)
    /// UUIDs, and times and timestamps in nanoseconds, are strings: DuckDB has few casts from their own types.
    static let strings = SQLParameterForm(rawValue: 2)

    /// The forms that change some of the parameters, in the order in which to try them.
    static func alternatives(for parameters: [SQLParameter]) -> [SQLParameterForm] {
        var changing: SQLParameterForm = []
        if parameters.contains(where: { $0.narrowInteger != nil }) {
            changing.insert(.narrowIntegers)
        }
        if parameters.contains(where: { $0.string != nil }) { changing.insert(.strings) }
        let all: [SQLParameterForm] = [.narrowIntegers, .strings, [.narrowIntegers, .strings]]
        return all.filter { $0.isSubset(of: changing) }
    }
}

extension SQLParameter {
    /// The value of an integer type; nil for any other.
    var integer: Int128? {
        switch value {
        case .int(let number) where field.type.isWholeNumber && !isBool8: Int128(number)
        case .uint(let number): Int128(number)
        default: nil
        }
    }

    var isBool8: Bool { field.type == .int8 && field.extensionName == "arrow.bool8" }

    /// The value in the form `narrowIntegers`; nil if that doesn't change it.
    var narrowInteger: Int32? { integer.flatMap { Int32(exactly: $0) } }

    /// The text of a value of Arrow's UUID type; nil for any other.
    var uuid: String? {
        guard case .bytes(let bytes) = value, bytes.count == 16, field.extensionName == "arrow.uuid"
        else { return nil }
        return UUIDText.canonical(bytes: bytes)
    }

    /// The value in the form `strings`; nil if that doesn't change it.
    var string: String? {
        switch (value, field.type) {
        case (.int, .timestamp(.nanosecond, _)),
            (.int(0..<86_400_000_000_000), .time64(.nanosecond)):
            ArrowValueText.text(value, field.type)
        default: uuid
        }
    }
}
