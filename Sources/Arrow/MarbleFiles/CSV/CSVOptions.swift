internal import MarbleArrow

/// The options of `--csv`, in the syntax of DuckDB's `read_csv`: `delim=';', nullstr=['NA', '']`.
struct CSVOptions: Sendable {
    /// Stands for no quote character: it never occurs in UTF-8.
    static let noQuote: UInt8 = 0xFF

    var delimiter: UInt8?
    var quote: UInt8?
    var escape: UInt8?
    var hasHeader: Bool?
    var headerRowCount: Int?
    /// Whether the header omits the name of the first column, as R's `write.table` does.
    var hasRowNames = false
    var skippedLineCount: Int?
    var names: [String] = []
    /// By column name; `positionalTypes` are by position.
    var types: [String: ArrowType] = [:]
    var positionalTypes: [ArrowType] = []
    var isAllText = false
    var nullTexts: [String]?
    var allowsQuotedNulls: Bool?
    var notNullColumns: [String] = []
    var padsWithNulls = false
    var dropsExtraEmptyFields = false
    var skipsEmptyRows = false
    var encoding: String?
    var values = ValueOptions()
    /// The options that only DuckDB implements. If there are any, DuckDB reads the file.
    private(set) var delegated: [String] = []
    /// The options with which DuckDB returns every field as text.
    private(set) var untyped: [String] = ["all_varchar=true"]

    /// Whether an option specifies types or date formats in a way that only DuckDB implements.
    var delegatesTypes: Bool {
        let names: Set<String> = [
            "types", "dtypes", "column_types", "columns", "auto_type_candidates", "dateformat",
            "date_format", "timestampformat", "timestamp_format", "thousands",
        ]
        return delegated.contains { names.contains($0.lowercased()) }
    }

    /// Whether markers such as `NA` can be null in a column. An option that specifies what is null takes precedence.
    func detectsNulls(in column: String) -> Bool {
        nullTexts == nil && allowsQuotedNulls != false
            && !notNullColumns.contains { $0.lowercased() == column.lowercased() }
    }

    init() {}

    init(parsing text: String) throws {
        var parser = OptionParser(text)
        for (name, value, source) in try parser.options() {
            if try !apply(name.lowercased(), value) { delegated.append(name) }
            switch name.lowercased() {
            case "types", "dtypes", "column_types", "all_varchar", "auto_detect": break
            case "columns":
                untyped.append("names=[\(names.map(\.optionLiteral).joined(separator: ", "))]")
            default: untyped.append(source)
            }
        }
        guard hasHeader != false || headerRowCount == nil && !hasRowNames else {
            throw FileError(
                "\(Wording.option("csv")): header_rows and row_names require a header; remove header=false"
            )
        }
    }

    /// False if only DuckDB implements the option, or this value of it.
    private mutating func apply(_ name: String, _ value: OptionValue) throws -> Bool {
        let invalid = FileError("\(Wording.option("csv")): the value of \(name) is not valid")
        func text() throws -> String {
            guard case .scalar(let text) = value else { throw invalid }
            return text
        }
        func flag() throws -> Bool {
            switch try text().lowercased() {
            case "true", "t", "1": return true
            case "false", "f", "0": return false
            default: throw invalid
            }
        }
        func character() throws -> UInt8? {
            let bytes = Array(try text().replacing("\\t", with: "\t").utf8)
            guard !bytes.isEmpty else { return Self.noQuote }
            guard bytes != [0x0A], bytes != [0x0D] else { throw invalid }
            return bytes.count == 1 ? bytes[0] : nil
        }
        switch name {
        case "delim", "sep", "delimiter", "separator":
            delimiter = try character().map { $0 == Self.noQuote ? 0xFE : $0 }
            return delimiter != nil
        case "quote":
            quote = try character()
            return quote != nil
        case "escape":
            escape = try character()
            return escape != nil
        case "header": hasHeader = try flag()
        case "header_rows":
            guard let count = Int(try text()), (1...10).contains(count) else { throw invalid }
            headerRowCount = count
        case "row_names": hasRowNames = try flag()
        case "skip":
            guard let count = Int(try text()), count >= 0 else { throw invalid }
            skippedLineCount = count
        case "names", "column_names": names = value.texts
        case "types", "dtypes", "column_types", "columns":
            let found = value.texts.compactMap(Self.type(named:))
            guard found.count == value.texts.count else { return false }
            if case .structure(let members) = value, name != "columns" {
                types = Dictionary(zip(members.map(\.name), found)) { $1 }
            } else {
                positionalTypes = found
                if case .structure(let members) = value { names = members.map(\.name) }
            }
        case "all_varchar": isAllText = try flag()
        case "nullstr", "null": nullTexts = value.texts
        case "allow_quoted_nulls": allowsQuotedNulls = try flag()
        case "force_not_null": notNullColumns = value.texts
        case "null_padding": padsWithNulls = try flag()
        case "allow_trailing_delimiter": dropsExtraEmptyFields = try flag()
        case "skip_empty_rows": skipsEmptyRows = try flag()
        case "encoding": encoding = try text()
        case "decimal_separator":
            guard let mark = try character().flatMap(DecimalMark.init) else { throw invalid }
            values.decimalMark = mark
        case "thousands":
            let separator = try text()
            guard ["", ",", ".", " ", "'", "\u{A0}", "\u{202F}", "’"].contains(separator) else {
                return false
            }
            values.hasThousandsSeparator = !separator.isEmpty
            if separator == "," { values.decimalMark = values.decimalMark ?? .point }
            if separator == "." { values.decimalMark = values.decimalMark ?? .comma }
        case "dateformat", "date_format", "timestampformat", "timestamp_format":
            guard let pattern = try? DatePattern(text()) else { return false }
            values.datePatterns.append(pattern)
        case "comment": return try text().isEmpty
        case "strict_mode": return try flag()
        case "ignore_errors", "normalize_names", "hive_partitioning": return try !flag()
        // These tune DuckDB's detection and buffers. Every file is examined completely here.
        case "sample_size", "auto_detect", "parallel", "buffer_size", "max_line_size",
            "maximum_line_size", "new_line", "compression", "union_by_name", "files_to_sniff":
            break
        default: return false
        }
        return true
    }

    private static func type(named name: String) -> ArrowType? {
        let name = name.uppercased().filter { $0 != " " }
        if let match = name.wholeMatch(of: /(?:DECIMAL|NUMERIC)\((\d\d?)(?:,(\d\d?))?\)/) {
            guard let precision = Int(match.1), let scale = Int(match.2 ?? "0"),
                (1...38).contains(precision), scale <= precision
            else { return nil }
            return .decimal128(precision: precision, scale: scale)
        }
        return switch name {
        case "VARCHAR", "TEXT", "STRING": .utf8
        case "BLOB", "BYTEA": .binary
        case "BOOLEAN", "BOOL": .bool
        case "TINYINT": .int8
        case "SMALLINT": .int16
        case "INTEGER", "INT": .int32
        case "BIGINT": .int64
        case "UTINYINT": .uint8
        case "USMALLINT": .uint16
        case "UINTEGER": .uint32
        case "UBIGINT": .uint64
        case "FLOAT", "REAL": .float32
        case "DOUBLE", "DOUBLEPRECISION": .float64
        case "DATE": .date32
        case "TIME": .time64(.microsecond)
        case "TIMESTAMP", "DATETIME": .timestamp(.microsecond, timezone: nil)
        case "TIMESTAMP_NS": .timestamp(.nanosecond, timezone: nil)
        case "TIMESTAMPTZ", "TIMESTAMPWITHTIMEZONE": .timestamp(.microsecond, timezone: "UTC")
        case "INTERVAL": .interval(.monthDayNano)
        default: nil
        }
    }
}

private enum OptionValue {
    case scalar(String)
    case list([String])
    case structure([(name: String, value: String)])

    var texts: [String] {
        switch self {
        case .scalar(let text): [text]
        case .list(let texts): texts
        case .structure(let members): members.map(\.value)
        }
    }
}

/// Reads `name = value` pairs whose values are SQL literals.
private struct OptionParser {
    private var rest: Substring.UnicodeScalarView

    init(_ text: String) { rest = text[...].unicodeScalars }

    /// The name, value and source text of each option.
    mutating func options() throws -> [(String, OptionValue, String)] {
        var options: [(String, OptionValue, String)] = []
        skipSpaces()
        while !rest.isEmpty {
            let start: Substring.UnicodeScalarView = rest
            let name = try scalar()
            _ = take(":")
            guard take("=") else { throw failure }
            _ = take(">")
            let parsed: OptionValue = try value()
            options.append((name, parsed, String(start.dropLast(rest.count))))
            guard take(",") || rest.isEmpty else { throw failure }
            skipSpaces()
        }
        return options
    }

    private var failure: FileError {
        FileError(
            "\(Wording.option("csv")): unexpected \(rest.isEmpty ? "end" : String(rest).quoted); "
                + "write options like \"delim=';', header=true\"")
    }

    private mutating func value() throws -> OptionValue {
        if take("[") {
            var items: [String] = []
            while !take("]") {
                items.append(try scalar())
                _ = take(",")
            }
            return .list(items)
        }
        guard take("{") else { return .scalar(try scalar()) }
        var members: [(name: String, value: String)] = []
        while !take("}") {
            let name = try scalar()
            guard take(":") else { throw failure }
            members.append((name, try scalar()))
            _ = take(",")
        }
        return .structure(members)
    }

    private mutating func scalar() throws -> String {
        skipSpaces()
        if rest.starts(with: "E'".unicodeScalars) || rest.starts(with: "e'".unicodeScalars) {
            rest.removeFirst()
            return try scalar().replacing("\\t", with: "\t").replacing("\\\\", with: "\\")
        }
        var text = String.UnicodeScalarView()
        if let quote = rest.first, quote == "'" || quote == "\"" {
            rest.removeFirst()
            while let next = rest.popFirst() {
                if next == quote {
                    guard rest.first == quote else { return String(text) }
                    rest.removeFirst()
                }
                text.append(next)
            }
            throw failure
        }
        while let next = rest.first, !" \t\n,:=[]{}()".unicodeScalars.contains(next) {
            text.append(rest.removeFirst())
        }
        guard !text.isEmpty else { throw failure }
        guard take("(") else { return String(text) }
        guard String(text).lowercased() == "chr", let code = UInt8(try scalar()), take(")") else {
            throw failure
        }
        return String(Unicode.Scalar(code))
    }

    private mutating func skipSpaces() {
        while rest.first?.properties.isWhitespace == true { rest.removeFirst() }
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        skipSpaces()
        guard rest.first == character else { return false }
        rest.removeFirst()
        return true
    }
}
