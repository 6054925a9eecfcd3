internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// A setting of PostgreSQL, and those of its values that this server honors.
struct Setting: Sendable {
    enum Values: Sendable {
        case readOnly, text, boolean, duration, dateStyle, encoding, isolation
        case oneOf([String])
    }

    let name: String
    let initial: String
    let values: Values

    init(_ name: String, _ initial: String, _ values: Values? = nil) {
        (self.name, self.initial, self.values) = (name, initial, values ?? .oneOf([initial]))
    }

    /// The version of PostgreSQL whose catalog this server presents.
    static let serverVersion: String = "15.0"

    static let dialect: Setting = Setting(
        "marble.dialect", "duckdb", .oneOf(["duckdb", "postgresql"]))

    /// The settings that a client receives at startup and after each change.
    static let reported: [Setting] = [
        Setting("application_name", "", .text),
        Setting("client_encoding", "UTF8", .encoding),
        Setting("DateStyle", "ISO, MDY", .dateStyle),
        Setting("default_transaction_read_only", "off", .boolean),
        Setting("in_hot_standby", "off", .readOnly),
        Setting("integer_datetimes", "on", .readOnly),
        Setting("IntervalStyle", "postgres", .oneOf(["postgres", "iso_8601"])),
        Setting("is_superuser", "off", .readOnly),
        Setting("search_path", "public", .text),
        Setting("server_encoding", "UTF8", .readOnly),
        Setting("server_version", serverVersion, .readOnly),
        Setting("session_authorization", "", .text),
        Setting("standard_conforming_strings", "on"),
        Setting("TimeZone", "UTC", .text),
    ]

    private static let others: [Setting] = [
        Setting("array_nulls", "on"),
        Setting("block_size", "8192", .readOnly),
        Setting("bytea_output", "hex"),
        Setting(
            "client_min_messages", "notice",
            .oneOf(["error", "warning", "notice", "log", "debug"] + (1...5).map { "debug\($0)" })),
        Setting("default_table_access_method", "heap"),
        Setting("default_tablespace", ""),
        Setting("default_transaction_isolation", "repeatable read", .isolation),
        Setting("extra_float_digits", "1", .oneOf(["1", "2", "3"])),
        Setting("idle_in_transaction_session_timeout", "0", .duration),
        Setting("idle_session_timeout", "0"),
        Setting("lc_collate", "C", .readOnly), Setting("lc_ctype", "C", .readOnly),
        Setting("lc_messages", "C"), Setting("lc_monetary", "C"),
        Setting("lc_numeric", "C"), Setting("lc_time", "C"),
        Setting("max_connections", "", .readOnly),
        Setting("max_identifier_length", "63", .readOnly),
        Setting("max_index_keys", "32", .readOnly),
        Setting("max_prepared_transactions", "0", .readOnly),
        Setting("role", "none", .text),
        Setting("server_version_num", "150000", .readOnly),
        Setting("statement_timeout", "0", .duration),
        Setting("transaction_deferrable", "off"),
        Setting("transaction_isolation", "", .readOnly),
        Setting("transaction_read_only", "", .readOnly),
        Setting("transaction_timeout", "0"),
        Setting(ViewWaitSetting.name, "off", .boolean), dialect,
        // Every value of these is satisfied: it only permits something, or concerns a feature that doesn't exist.
        Setting("check_function_bodies", "on", .boolean),
        Setting("default_transaction_deferrable", "off", .boolean),
        Setting("escape_string_warning", "off", .boolean),
        Setting("jit", "off", .boolean),
        Setting("lock_timeout", "0", .duration),
        Setting("row_security", "on", .boolean),
        Setting("synchronize_seqscans", "off", .boolean),
        Setting(
            "synchronous_commit", "on",
            .oneOf(["on", "off", "local", "remote_write", "remote_apply"])),
        Setting("xmloption", "content", .oneOf(["content", "document"])),
    ]

    /// By their names in lowercase.
    static let all: [String: Setting] = Dictionary(
        uniqueKeysWithValues: (reported + others).map { ($0.name.lowercased(), $0) })

    /// A value as `SHOW` prints it. Throws unless the server honors it.
    func normalized(_ value: String) throws(WireError) -> String {
        let lower = value.lowercased()
        let flag = ViewWaitSetting.value(of: value).map { $0 ? "on" : "off" }
        let (result, expected): (String?, String)
        switch values {
        case .readOnly:
            let remedy = name.hasPrefix("transaction_") ? "; use SET TRANSACTION" : ""
            throw WireError(
                .cantChangeRuntimeParameter, "parameter \"\(name)\" cannot be changed\(remedy)")
        case .text: return value
        case .boolean: (result, expected) = (flag, "on or off")
        case .oneOf(let choices):
            result = choices.first { $0.lowercased() == lower || $0 == flag }
            expected = choices.map(\.sqlText).joined(separator: " or ")
        case .duration:
            result = Self.milliseconds(lower).map { count in
                Self.units.first { count > 0 && count.isMultiple(of: $0.size) }
                    .map { "\(count / $0.size)\($0.name)" } ?? "0"
            }
            expected = "a duration such as '30s'"
        case .dateStyle:
            // The order only decides about ambiguous dates, which aren't accepted.
            let words: [Substring] = value.uppercased().split { !$0.isLetter }.filter {
                $0 != "ISO"
            }
            let isValid = Set(words).isSubset(of: ["MDY", "DMY", "YMD"])
            (result, expected) = (isValid ? "ISO, \(words.last ?? "MDY")" : nil, "'ISO'")
        case .encoding:
            // SQL_ASCII requests no conversion.
            let names = ["utf8": "UTF8", "unicode": "UTF8", "sqlascii": "SQL_ASCII"]
            (result, expected) = (names[lower.filter { $0.isLetter || $0.isNumber }], "'UTF8'")
        case .isolation:
            let isWeaker = ["read uncommitted", "read committed", initial].contains(lower)
            result = isWeaker ? initial : lower == "serializable" ? lower : nil
            expected = "'repeatable read' or 'serializable'"
        }
        guard let result else { throw refusal(of: value, "use \(expected)") }
        return result
    }

    func refusal(of value: String, _ remedy: String) -> WireError {
        WireError(
            .invalidParameterValue,
            "invalid or unsupported value for parameter \"\(name)\": \(Self.quoted(value)); \(remedy)"
        )
    }

    /// The beginning of a client's name or value, for an error.
    static func quoted(_ text: String) -> String {
        let start: String = String(text.unicodeScalars.prefix(shownScalarCountMax))
        return "\"\(start)\(start.utf8.count < text.utf8.count ? "…" : "")\""
    }

    private static let shownScalarCountMax: Int = 256

    private static let units: [(name: String, size: Int)] = [
        ("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1),
    ]

    static func milliseconds(_ text: String) -> Int? {
        let digits = text.prefix { $0.isNumber || $0 == "." }
        let unit = text[digits.endIndex...].filter { $0 != " " }
        guard let number = Double(digits),
            let size = unit.isEmpty ? 1 : units.first(where: { $0.name == unit })?.size
        else { return nil }
        return Int32(exactly: (number * Double(size)).rounded(.up)).map(Int.init)
    }

    /// DuckDB's name for a zone; nil for an offset that isn't a number of hours.
    ///
    /// As in PostgreSQL, a number or interval counts eastward, and any other offset westward.
    static func zoneName(_ value: String) -> String? {
        let prefix = value.prefix { $0.isLetter || $0 == " " }.uppercased()
        let parts = value.dropFirst(prefix.count).split(separator: ":")
        guard ["", "UTC", "GMT", "INTERVAL "].contains(prefix), let first = parts.first else {
            return value
        }
        guard let hours = Int8(first).map(Int.init), parts.dropFirst().allSatisfy({ Int($0) == 0 })
        else { return nil }
        let west = prefix == "INTERVAL " || prefix.isEmpty && parts.count == 1 ? -hours : hours
        return west == 0 ? "UTC" : "Etc/GMT\(west > 0 ? "+" : "")\(west)"
    }
}
