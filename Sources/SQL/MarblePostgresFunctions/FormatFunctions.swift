internal import MarblePostgresValues

/// Implements `to_char`, `to_date`, `to_timestamp` and `to_number`. The format is the last argument.
enum FormatFunctions {
    static let all: [DialectFunction] = [
        function("format_timestamp", [.integer], TimePattern.init) { arguments, pattern, text in
            try TimePrinter(local: arguments.integer(0)).write(pattern, to: &text)
        },
        // The arguments are the local time, the time in UTC, and whether the zone is UTC.
        function("format_timestamptz", [.integer, .integer, .boolean], TimePattern.init) {
            arguments, pattern, text in
            try TimePrinter(
                local: arguments.integer(0),
                offset: (arguments.integer(0) &- arguments.integer(1)) / 1_000_000,
                zoneName: arguments.boolean(2) ? "UTC" : nil
            ).write(pattern, to: &text)
        },
        function("format_interval", [.integer, .integer, .integer], TimePattern.init) {
            arguments, pattern, text in
            try TimePrinter(IntervalParts(arguments)).write(pattern, to: &text)
        },
        function("format_decimal", [.text], { try NumberPrinter(NumberPattern($0)) }) {
            arguments, printer, text in
            try printer.set(decimal: arguments.bytes(0))
            printer.write(to: &text)
        },
        function("format_float", [.float, .boolean], { try NumberPrinter(NumberPattern($0)) }) {
            arguments, printer, text in
            try printer.set(
                float: arguments.float(0), significantCount: arguments.boolean(1) ? 6 : 15)
            printer.write(to: &text)
        },
        function("scan_date", [.text], TimePattern.init) { arguments, pattern, text in
            var scanner = TimeScanner(arguments.bytes(0))
            try scanner.read(pattern).writeDate(to: &text)
        },
        function("scan_timestamptz", [.text], TimePattern.init) { arguments, pattern, text in
            var scanner = TimeScanner(arguments.bytes(0))
            try scanner.read(pattern).writeTimestamp(to: &text, withZone: true)
        },
        function("scan_number", [.text], NumberPattern.init) { arguments, pattern, text in
            var scanner = NumberScanner(arguments.bytes(0), pattern)
            try scanner.read(into: &text)
        },
    ]

    private static let formatByteCountMax: Int = 10_000

    /// Creates a function that parses its format only when that changes.
    private static func function<Pattern>(
        _ name: String, _ parameters: [DialectFunction.Kind],
        _ parse: @escaping @Sendable ([UInt8]) throws -> Pattern,
        body:
            @escaping @Sendable (DialectFunction.Arguments, inout Pattern, inout ValueWriter) throws
            -> Void
    ) -> DialectFunction {
        DialectFunction(
            name, parameters + [.text], .text,
            makeBody: {
                var (known, pattern): ([UInt8], Pattern?) = ([], nil)
                return { arguments, text in
                    let format: UnsafeRawBufferPointer = arguments.bytes(parameters.count)
                    guard format.count <= formatByteCountMax else {
                        throw FunctionError("a format can have at most \(formatByteCountMax) bytes")
                    }
                    let isKnown: Bool = known.elementsEqual(format)
                    var own: Pattern = try (isKnown ? pattern.take() : nil) ?? parse(Array(format))
                    if !isKnown { known = Array(format) }
                    defer { pattern = own }
                    do {
                        try body(arguments, &own, &text)
                    } catch let flaw as ValueFlaw where parameters[0] == .text {
                        throw FunctionError(
                            "the value \"\(arguments.string(0).prefix(100))\" \(flaw == .outOfRange ? "is out of range for" : "does not match") the format \"\(arguments.string(parameters.count).prefix(100))\""
                        )
                    }
                    return .text
                }
            })
    }
}
