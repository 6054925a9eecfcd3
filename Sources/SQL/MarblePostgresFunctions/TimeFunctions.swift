internal import MarbleArrow
internal import MarblePostgresValues

/// Converts between PostgreSQL's texts of times and DuckDB's, resolves time zones, and justifies intervals.
///
/// A function that computes a time returns a text, which its rule casts.
enum TimeFunctions {
    static let all: [DialectFunction] = [
        input("date") { try WrittenTime(&$0).writeDate(to: &$1) },
        input("time") { try WrittenTime(&$0).writeClock(to: &$1) },
        input("timestamp") { try WrittenTime(&$0).writeTimestamp(to: &$1, withZone: false) },
        input("timestamptz") { try WrittenTime(&$0).writeTimestamp(to: &$1, withZone: true) },
        input("interval") { reader, text in
            let value: ArrowInterval = try IntervalText(&reader).interval()
            IntervalParts(
                months: Int64(value.months), days: Int64(value.days),
                microseconds: value.nanoseconds / 1000
            ).write(to: &text)
        },
        DialectFunction("interval_text", [.integer, .integer, .integer], .text) { arguments, text in
            let parts = try IntervalParts(arguments)
            try text.write(
                months: Int32(parts.months), days: Int32(parts.days), time: parts.microseconds,
                .microsecond, as: .text)
            return .text
        },
        DialectFunction("justify", [.integer, .integer, .integer, .boolean, .boolean], .text) {
            arguments, text in
            var parts = try IntervalParts(arguments)
            parts.justify(hours: arguments.boolean(3), days: arguments.boolean(4))
            parts.write(to: &text)
            return .text
        },
        // A zone is the sum of a region and an offset, one of which is neutral.
        DialectFunction("zone_region", [.text], .text) { arguments, text in
            guard case .region(let name) = try WrittenZone(arguments.string(0)) else {
                text.write("UTC")
                return .text
            }
            text.write(string: name)
            return .text
        },
        DialectFunction("zone_offset", [.text], .integer) { arguments, _ in
            guard case .offset(let seconds) = try WrittenZone(arguments.string(0)) else {
                return .integer(0)
            }
            return .integer(seconds)
        },
    ]

    private static func input(
        _ type: String,
        _ convert: @escaping @Sendable (inout ValueReader, inout ValueWriter) throws -> Void
    ) -> DialectFunction {
        DialectFunction(type + "_input", [.text], .text) { arguments, text in
            var reader = ValueReader(trimming: arguments.bytes(0))
            do {
                try convert(&reader, &text)
            } catch is ValueFlaw {
                throw FunctionError(
                    "invalid input syntax for type \(type): \"\(arguments.string(0).prefix(100))\"")
            }
            return .text
        }
    }
}
