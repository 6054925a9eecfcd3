internal import MarbleArrow

/// What `GetSqlInfo` says about this server.
enum FlightSQLInfo {
    private static let type = ArrowType.union(
        ArrowUnionType(
            .dense,
            [
                ArrowField("string_value", .utf8), ArrowField("bool_value", .bool),
                ArrowField("bigint_value", .int64), ArrowField("int32_bitmask", .int32),
                ArrowField("string_list", .list(ArrowField("item", .utf8))),
                ArrowField(
                    "int32_to_int32_list_map",
                    .map(
                        entries: ArrowField(
                            "entries",
                            .struct([
                                .required("key", .int32),
                                ArrowField("value", .list(ArrowField("item", .int32))),
                            ]), nullable: false), keysSorted: false)),
            ], typeIDs: [0, 1, 2, 3, 4, 5]))

    static let schema = ArrowSchema([
        .required("info_name", .uint32),
        .required("value", type),
    ])

    private static func text(_ value: String) -> ArrowValue { .union(typeID: 0, .text(value)) }
    private static func flag(_ value: Bool) -> ArrowValue { .union(typeID: 1, .bool(value)) }
    private static func number(_ value: Int64) -> ArrowValue { .union(typeID: 2, .int(value)) }
    private static func mask(_ value: Int64) -> ArrowValue { .union(typeID: 3, .int(value)) }
    private static let noTexts = ArrowValue.union(typeID: 4, .list([]))

    /// By the numbers of `SqlInfo`.
    private static let values: [(code: UInt32, value: ArrowValue)] = [
        (0, text("MarbleDB")),  // FLIGHT_SQL_SERVER_NAME
        (2, text("1.5")),  // FLIGHT_SQL_SERVER_ARROW_VERSION
        (3, flag(false)),  // FLIGHT_SQL_SERVER_READ_ONLY
        (4, flag(true)),  // FLIGHT_SQL_SERVER_SQL
        (5, flag(false)),  // FLIGHT_SQL_SERVER_SUBSTRAIT
        (8, mask(1)),  // FLIGHT_SQL_SERVER_TRANSACTION: no savepoints
        (9, flag(false)),  // FLIGHT_SQL_SERVER_CANCEL: by the call itself
        (10, flag(true)),  // FLIGHT_SQL_SERVER_BULK_INGESTION
        (11, flag(true)),  // FLIGHT_SQL_SERVER_INGEST_TRANSACTIONS_SUPPORTED
        (100, mask(0)),  // FLIGHT_SQL_SERVER_STATEMENT_TIMEOUT: none
        (101, mask(3_600_000)),  // FLIGHT_SQL_SERVER_TRANSACTION_TIMEOUT: when unused
        (500, flag(false)),  // SQL_DDL_CATALOG
        (501, flag(true)),  // SQL_DDL_SCHEMA
        (502, flag(true)),  // SQL_DDL_TABLE
        (503, mask(1)),  // SQL_IDENTIFIER_CASE: not sensitive
        (504, text("\"")),  // SQL_IDENTIFIER_QUOTE_CHAR
        (505, mask(1)),  // SQL_QUOTED_IDENTIFIER_CASE: not sensitive
        (506, flag(true)),  // SQL_ALL_TABLES_ARE_SELECTABLE
        (507, mask(3)),  // SQL_NULL_ORDERING: at the end
        (508, noTexts),  // SQL_KEYWORDS
        (509, noTexts),  // SQL_NUMERIC_FUNCTIONS
        (510, noTexts),  // SQL_STRING_FUNCTIONS
        (511, noTexts),  // SQL_SYSTEM_FUNCTIONS
        (512, noTexts),  // SQL_DATETIME_FUNCTIONS
        (513, text(String(FlightSQLTableFilter.escape))),  // SQL_SEARCH_STRING_ESCAPE
        (514, text("")),  // SQL_EXTRA_NAME_CHARACTERS
        (515, flag(true)),  // SQL_SUPPORTS_COLUMN_ALIASING
        (516, flag(true)),  // SQL_NULL_PLUS_NULL_IS_NULL
        (517, .union(typeID: 5, .map([]))),  // SQL_SUPPORTS_CONVERT
        (518, flag(true)),  // SQL_SUPPORTS_TABLE_CORRELATION_NAMES
        (519, flag(false)),  // SQL_SUPPORTS_DIFFERENT_TABLE_CORRELATION_NAMES
        (520, flag(true)),  // SQL_SUPPORTS_EXPRESSIONS_IN_ORDER_BY
        (521, flag(true)),  // SQL_SUPPORTS_ORDER_BY_UNRELATED
        (522, mask(0b11)),  // SQL_SUPPORTED_GROUP_BY: unrelated, beyond what is selected
        (523, flag(true)),  // SQL_SUPPORTS_LIKE_ESCAPE_CLAUSE
        (524, flag(true)),  // SQL_SUPPORTS_NON_NULLABLE_COLUMNS
        (525, mask(0b11)),  // SQL_SUPPORTED_GRAMMAR: minimum, core
        (526, mask(0b1)),  // SQL_ANSI92_SUPPORTED_LEVEL: entry
        (527, flag(false)),  // SQL_SUPPORTS_INTEGRITY_ENHANCEMENT_FACILITY
        (528, mask(2)),  // SQL_OUTER_JOINS_SUPPORT_LEVEL: full
        (529, text("schema")),  // SQL_SCHEMA_TERM
        (530, text("procedure")),  // SQL_PROCEDURE_TERM
        (531, text("catalog")),  // SQL_CATALOG_TERM
        (532, flag(true)),  // SQL_CATALOG_AT_START
        (533, mask(0b10)),  // SQL_SCHEMAS_SUPPORTED_ACTIONS: index definitions
        (534, mask(0b10)),  // SQL_CATALOGS_SUPPORTED_ACTIONS: index definitions
        (535, mask(0)),  // SQL_SUPPORTED_POSITIONED_COMMANDS
        (536, flag(false)),  // SQL_SELECT_FOR_UPDATE_SUPPORTED
        (537, flag(false)),  // SQL_STORED_PROCEDURES_SUPPORTED
        (538, mask(0b1111)),  // SQL_SUPPORTED_SUBQUERIES: all
        (539, flag(true)),  // SQL_CORRELATED_SUBQUERIES_SUPPORTED
        (540, mask(0b11)),  // SQL_SUPPORTED_UNIONS: with and without ALL
        (555, number(60 << 20)),  // SQL_MAX_ROW_SIZE
        (556, flag(true)),  // SQL_MAX_ROW_SIZE_INCLUDES_BLOBS
        (562, number(3)),  // SQL_DEFAULT_TRANSACTION_ISOLATION: repeatable read
        (563, flag(true)),  // SQL_TRANSACTIONS_SUPPORTED
        (564, mask(1 << 3 | 1 << 4)),  // SQL_SUPPORTED_TRANSACTIONS_ISOLATION_LEVELS
        (565, flag(true)),  // SQL_DATA_DEFINITION_CAUSES_TRANSACTION_COMMIT
        (566, flag(false)),  // SQL_DATA_DEFINITIONS_IN_TRANSACTIONS_IGNORED
        (567, mask(0b11)),  // SQL_SUPPORTED_RESULT_SET_TYPES: unspecified, forward only
        // SQL_SUPPORTED_CONCURRENCIES_FOR_RESULT_SET_…: read only, and none for those that scroll
        (568, mask(0b10)), (569, mask(0b10)), (570, mask(0)), (571, mask(0)),
        (572, flag(true)),  // SQL_BATCH_UPDATES_SUPPORTED
        (573, flag(false)),  // SQL_SAVEPOINTS_SUPPORTED
        (574, flag(false)),  // SQL_NAMED_PARAMETERS_SUPPORTED, of procedures
        (575, flag(true)),  // SQL_LOCATORS_UPDATE_COPY
        (576, flag(false)),  // SQL_STORED_FUNCTIONS_USING_CALL_SYNTAX_SUPPORTED
    ]

    /// - Parameter codes: the wanted ones; all if there are none.
    static func rows(_ codes: [UInt32], version: String) -> [[ArrowValue]] {
        // From SQL_MAX_BINARY_LITERAL_LENGTH to SQL_MAX_USERNAME_LENGTH: what isn't said above has no limit.
        let limits = (UInt32(541)...561).filter { code in !values.contains { $0.code == code } }
        // JDBC's driver reads no further than to the first code that it doesn't know, so the newest come last.
        let all = ([(1, text(version))] + values + limits.map { ($0, number(0)) }).sorted {
            $0.0 < $1.0
        }
        return all.filter { codes.isEmpty || codes.contains($0.0) }.map { [.uint(UInt64($0)), $1] }
    }
}

/// What `GetXdbcTypeInfo` says about the types of SQL.
enum FlightSQLTypeInfo {
    static let schema = ArrowSchema([
        .required("type_name", .utf8),
        .required("data_type", .int32), ArrowField("column_size", .int32),
        ArrowField("literal_prefix", .utf8), ArrowField("literal_suffix", .utf8),
        ArrowField("create_params", .list(.required("item", .utf8))),
        .required("nullable", .int32),
        .required("case_sensitive", .bool),
        .required("searchable", .int32),
        ArrowField("unsigned_attribute", .bool),
        .required("fixed_prec_scale", .bool),
        ArrowField("auto_increment", .bool), ArrowField("local_type_name", .utf8),
        ArrowField("minimum_scale", .int32), ArrowField("maximum_scale", .int32),
        .required("sql_data_type", .int32),
        ArrowField("datetime_subcode", .int32), ArrowField("num_prec_radix", .int32),
        ArrowField("interval_precision", .int32),
    ])

    /// Names with the numbers of ODBC's types, their sizes, and what stands around a literal. They are ordered by those numbers,
    /// and then by how well they match the ODBC type.
    private static let types: [(name: String, type: Int64, size: Int64, quote: String?)] = [
        ("BOOLEAN", -7, 1, nil), ("TINYINT", -6, 3, nil), ("UTINYINT", -6, 3, nil),
        ("BIGINT", -5, 19, nil), ("UBIGINT", -5, 20, nil), ("BLOB", -3, Int64(Int32.max), "'"),
        ("DECIMAL", 3, 38, nil), ("INTEGER", 4, 10, nil), ("UINTEGER", 4, 10, nil),
        ("SMALLINT", 5, 5, nil), ("USMALLINT", 5, 5, nil), ("FLOAT", 7, 7, nil),
        ("DOUBLE", 8, 15, nil), ("INTERVAL", 10, 64, "'"), ("VARCHAR", 12, Int64(Int32.max), "'"),
        ("JSON", 12, Int64(Int32.max), "'"), ("UUID", 12, 36, "'"), ("DATE", 91, 10, "'"),
        ("TIME", 92, 15, "'"), ("TIMESTAMP", 93, 26, "'"),
        ("TIMESTAMP WITH TIME ZONE", 93, 32, "'"),
    ]

    /// - Parameter dataType: nil for all types.
    static func rows(dataType: Int32?) -> [[ArrowValue]] {
        types.filter { dataType == nil || dataType == Int32($0.type) }.map {
            name, type, size, quote in
            let quote: ArrowValue = quote.map { .text($0) } ?? .null
            let isNumber = (-7...8).contains(type) && type != -3 && type != -7
            let isDecimal: Bool = name == "DECIMAL"
            return [
                .text(name), .int(type), .int(size), quote, quote,
                isDecimal ? .list([.text("precision"), .text("scale")]) : .null, .int(1),
                .bool(name == "VARCHAR" || name == "JSON"), .int(3),
                isNumber ? .bool(name.hasPrefix("U")) : .null, .bool(isDecimal), .null, .text(name),
                isDecimal ? .int(0) : .null, isDecimal ? .int(size) : .null,
                .int(type >= 91 ? 9 : type), type >= 91 ? .int(type - 90) : .null,
                isNumber ? .int(10) : .null, .null,
            ]
        }
    }
}
