internal import MarbleArrow
internal import MarbleFiles
internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// The options of a `COPY`, with the defaults of its format.
struct CopyOptions: Sendable {
    enum Format: String { case text, csv, binary }
    enum Header { case absent, present, matching }

    /// The columns to which an option applies.
    enum Columns {
        case all, named([String])

        fileprivate init(_ option: SQLStreamOption) throws {
            self = option.value == .star ? .all : .named(try option.names())
        }

        /// Whether it applies, for each column.
        func flags(in schema: ArrowSchema) throws -> [Bool] {
            guard case .named(let names) = self else { return schema.fields.map { _ in true } }
            let positions = Set(try schema.positions(ofWritten: names, in: "this COPY"))
            return schema.fields.indices.map(positions.contains)
        }
    }

    private(set) var format: Format = .text
    private(set) var header: Header = .absent
    private(set) var delimiter: UInt8 = UInt8(ascii: "\t")
    private(set) var null: [UInt8] = Array("\\N".utf8)
    private(set) var quote: UInt8 = UInt8(ascii: "\"")
    private(set) var escape: UInt8 = 0
    /// The name in iconv; nil for UTF-8.
    private(set) var encoding: String?
    private(set) var forceQuote: Columns = .named([])
    private(set) var forceNotNull: Columns = .named([])
    private(set) var forceNull: Columns = .named([])

    init(_ options: [SQLStreamOption], isInput: Bool) throws {
        if let name = try options.first(where: { $0.name == "format" })?.text() {
            guard let known = Format(rawValue: name.lowercased()) else {
                throw Self.invalid("has no format \"\(name)\"; use text, csv or binary")
            }
            format = known
        }
        if format == .csv { (delimiter, null) = (UInt8(ascii: ","), []) }
        for option in options {
            try set(option)
            try checkApplies(option.name, isInput: isInput)
        }
        if escape == 0 { escape = quote }
        try checkIsUnambiguous()
    }

    var valueFormat: ValueFormat { format == .binary ? .binary : .text }

    private mutating func set(_ option: SQLStreamOption) throws {
        switch option.name {
        case "format": break
        case "delimiter": delimiter = try Self.character(option)
        case "quote": quote = try Self.character(option)
        case "escape": escape = try Self.character(option)
        case "null": null = Array(try option.text().utf8)
        case "header" where (try? option.text())?.lowercased() == "match": header = .matching
        case "header": header = try option.isOn() ? .present : .absent
        case "force_quote": forceQuote = try Columns(option)
        case "force_not_null": forceNotNull = try Columns(option)
        case "force_null": forceNull = try Columns(option)
        // No row ever needs to be frozen.
        case "freeze": _ = try option.isOn()
        case "encoding":
            encoding = try Self.encoding(option)
        case "on_error": try Self.require(option, in: ["stop"], "remove the invalid rows first")
        case "log_verbosity":
            try Self.require(option, in: ["default", "verbose", "silent"], "omit the option")
        case "reject_limit": try Self.require(option, in: [], "remove the invalid rows first")
        case "default": try Self.require(option, in: [], "omit the column from the column list")
        default: throw WireError(.syntaxError, "COPY has no option \"\(option.name)\"")
        }
    }

    private func checkApplies(_ name: String, isInput: Bool) throws {
        let needsCSV = name == "quote" || name == "escape" || name.hasPrefix("force_")
        let needsText =
            name == "delimiter" || name == "null" || header != .absent || encoding != nil
        let needsInput =
            name == "force_null" || name == "force_not_null" || header == .matching
            || encoding != nil
        let requirements = [
            (needsCSV && format != .csv, "the format csv"),
            (needsText && format == .binary, "the format text or csv"),
            (needsInput && !isInput, "COPY FROM"), (name == "force_quote" && isInput, "COPY TO"),
        ]
        for case (true, let requirement) in requirements {
            throw WireError(.featureNotSupported, "this use of \(name) requires \(requirement)")
        }
    }

    private func checkIsUnambiguous() throws {
        if ([delimiter, quote, escape] + null).contains(where: "\r\n".utf8.contains) {
            throw Self.invalid("can't have a line break as its delimiter, quote, escape or null")
        }
        if format == .text, "\\.abcdefghijklmnopqrstuvwxyz0123456789".utf8.contains(delimiter) {
            throw Self.invalid("in text can't have the delimiter \"\(Unicode.Scalar(delimiter))\"")
        }
        if format == .csv, delimiter == quote {
            throw Self.invalid("requires a delimiter that differs from the quote")
        }
        if null.contains(delimiter) || format == .csv && null.contains(quote) {
            throw Self.invalid("can't have the delimiter or the quote in its null string")
        }
    }

    /// Accepts PostgreSQL's names, and those of iconv.
    private static func encoding(_ option: SQLStreamOption) throws -> String? {
        let written = try option.text()
        let plain = written.uppercased().filter { $0.isLetter || $0.isNumber }
        guard !["UTF8", "UNICODE"].contains(plain) else { return nil }
        // The SJIS of iconv has no backslash.
        let names = [
            plain.replacing(/^WIN(DOWS)?/, with: "CP").replacing(
                /^(SJIS|SHIFTJIS|MSKANJI)$/, with: "CP932"), written.replacing("_", with: "-"),
        ]
        guard let name = names.first(where: { TextDecoder(encoding: $0) != nil }) else {
            throw invalid(
                "has no encoding \(written.sqlText); use a name such as UTF8, LATIN1 or WIN1252")
        }
        return name
    }

    private static func character(_ option: SQLStreamOption) throws -> UInt8 {
        let bytes = Array(try option.text().utf8)
        guard bytes.count == 1, bytes[0] != 0 else {
            throw WireError(
                .featureNotSupported, "the \(option.name) of COPY must be one ASCII character")
        }
        return bytes[0]
    }

    private static func require(_ option: SQLStreamOption, in values: [String], _ remedy: String)
        throws
    {
        let value = try option.text()
        guard !values.contains(value.lowercased()) else { return }
        throw SQLError.unsupported("COPY with \(option.name) \(value.sqlText)", remedy)
    }

    private static func invalid(_ problem: String) -> WireError {
        WireError(.invalidParameterValue, "COPY \(problem)")
    }
}
