/// A CSV dialect, including the delimiter and the representation of nulls.
public struct ArrowCSVFormat: Sendable, Hashable {
    /// The delimiter between values, an ASCII character. If nil, a reader detects a comma,
    /// semicolon, tab or vertical bar, and a writer uses a comma.
    public var separator: Character?
    /// The ASCII character that encloses values containing delimiters, line breaks or quotes.
    public var quote: Character = "\""
    /// Whether the first row contains the column names. Without a header, the names are `column1`,
    /// `column2` and so on.
    public var hasHeader = true
    /// The unquoted strings that represent a null. A writer uses the first one.
    ///
    /// If nil, an empty value is null. In non-string columns, `NA`, `N/A`, `n/a`, `#N/A`, `NULL`,
    /// `null` and `None` are then null too.
    public var nullTexts: [String]?
    /// The decimal separator, an ASCII character.
    ///
    /// If nil, the separator is a point, except that a reader detects a decimal comma in
    /// semicolon-delimited files, which spreadsheets produce in many locales.
    public var decimalPoint: Character?
    /// The order of day and month in ambiguous dates such as `01/02/2026`. If nil, such values
    /// remain strings. `2026-02-01`, `2026/02/01` and `1.2.2026` are always recognized as dates. A
    /// writer uses the first of these formats.
    public var dateOrder: DateOrder?
    /// The number of lines to skip before the table, such as a title. Writers ignore it.
    public var skippedLineCount = 0

    /// The order of day and month in dates that end with the year.
    public enum DateOrder: Sendable, Hashable {
        /// 31/01/2026.
        case dayFirst
        /// 01/31/2026.
        case monthFirst
    }

    /// Creates a format.
    public init(
        separator: Character? = nil, hasHeader: Bool = true, nullTexts: [String]? = nil,
        decimalPoint: Character? = nil, dateOrder: DateOrder? = nil, skippedLineCount: Int = 0
    ) {
        self.separator = separator
        self.hasHeader = hasHeader
        self.nullTexts = nullTexts
        self.decimalPoint = decimalPoint
        self.dateOrder = dateOrder
        self.skippedLineCount = skippedLineCount
    }

    /// A character as the byte that it is; throws `invalidArgument` for others.
    static func byte(_ character: Character, _ what: String) throws(ArrowError) -> UInt8 {
        guard let byte = character.asciiValue, byte != 0x0A, byte != 0x0D else {
            throw ArrowError(
                .invalidArgument, "the \(what) of CSV must be an ASCII character, not \(character)")
        }
        return byte
    }
}

/// Which values without quotes are nulls.
struct CSVNulls {
    private static let usual = ["NA", "N/A", "n/a", "#N/A", "NULL", "null", "None"]
        .map { Array($0.utf8) }

    private let texts: [[UInt8]]?
    private let countMax: Int
    /// Whether one of the texts begins with a byte: most values are told apart by that.
    private let isFirst: [Bool]

    init(_ texts: [String]?) {
        self.texts = texts?.map { Array($0.utf8) }
        let known = self.texts ?? Self.usual
        countMax = known.reduce(0) { max($0, $1.count) }
        isFirst = (0...255).map { byte in known.contains { $0.first == byte } }
    }

    /// Whether a value is null in a column of text, or of something else.
    func contains(_ value: UnsafeRawBufferPointer, isText: Bool) -> Bool {
        guard let first = value.first else { return texts?.contains([]) ?? true }
        guard value.count <= countMax, isFirst[Int(first)] else { return false }
        if let texts { return texts.contains { $0.elementsEqual(value) } }
        return !isText && Self.usual.contains { $0.elementsEqual(value) }
    }
}
