/// The macros that stand for PostgreSQL's functions, as their parameters and bodies.
///
/// They look objects up in variables, because DuckDB doesn't allow a subquery wherever it allows a call.
enum CatalogFunctions {
    /// Spaces separate the names that share a definition.
    private static func table(_ definitions: [String: String]) -> [String: String] {
        Dictionary(
            uniqueKeysWithValues: definitions.flatMap { names, body in
                names.split(separator: " ").map { (String($0), body) }
            })
    }

    static let scalars: [String: String] = table(
        [
            session, objects, sizes, constants, general, casts("class"), casts("type"),
            casts("namespace"),
        ]
        .reduce([:]) { $0.merging($1) { $1 } })

    private static let session: [String: String] = [
        "current_user session_user current_role user": "() AS getvariable('@own').usr",
        "current_database current_catalog": "() AS getvariable('@own').db",
        "version": "() AS getvariable('@own').version",
        "pg_backend_pid": "() AS getvariable('@own').pid",
        "current_schema": "() AS getvariable('@own').path[1]",
        "current_schemas": "(b) AS if(b::BOOL, ['pg_catalog'], []) || getvariable('@own').path",
        "pg_get_userbyid regrole_name": "(o) AS if(o IS NULL, NULL, @current_user())",
        "regrole": "(x) AS if(x::TEXT IN ('10', @current_user()), 10, NULL)::UINT32",
        "current_setting": "(n) AS @setting(n, false), (n, b) AS @setting(n, b)",
        "pg_client_encoding": "() AS @current_setting('client_encoding')",
        "set_config": """
        (n, v, b) AS error('set_config() requires constant arguments or parameters, and a SELECT without FROM')::TEXT
        """,
        "pg_my_temp_schema": "() AS coalesce(@to_regnamespace('pg_temp_1'), 0)",
    ]

    private static let objects: [String: String] = [
        "pg_table_is_visible":
            "(o) AS NOT list_contains(getvariable('@hidden_classes'), o::UINT32)",
        "pg_type_is_visible": "(o) AS NOT list_contains(getvariable('@hidden_types'), o::UINT32)",
        "format_type": #"""
        (t, m) AS replace(getvariable('@type_names')[t::UINT32], 'numeric', 'numeric'
        || if(m::INT >= 4, format('({},{})', (m::INT - 4) >> 16, (m::INT - 4) & 65535), ''))
        """#,
        "pg_get_expr": "(e, r) AS e::TEXT, (e, r, b) AS @using(e::TEXT, b)",
        "pg_get_viewdef": """
        (o) AS getvariable('@queries')[@regclass(o)], (o, b) AS @using(getvariable('@queries')[@regclass(o)], b)
        """,
        "pg_get_constraintdef": """
        (o) AS getvariable('@constraint_texts')[o::UINT32], (o, b) AS @using(getvariable('@constraint_texts')[o::UINT32], b)
        """,
        "pg_get_indexdef": """
        (o) AS getvariable('@index_texts')[o::UINT32][1],
        (o, n, b) AS @using(getvariable('@index_texts')[o::UINT32][n::INT + 1], b)
        """,
        "pg_get_serial_sequence": "(t, c) AS getvariable('@identities')[@regclass(t) || ' ' || c]",
        "has_table_privilege has_any_column_privilege has_sequence_privilege":
            "(t, p) AS @may(t, p), (u, t, p) AS @as_user(u, @may(t, p))",
        "has_column_privilege": "(t, c, p) AS @may(t, p), (u, t, c, p) AS @as_user(u, @may(t, p))",
        "has_schema_privilege": "(s, p) AS @may_in(s, p), (u, s, p) AS @as_user(u, @may_in(s, p))",
        "regproc": """
        (x) AS coalesce(TRY_CAST(x::TEXT AS UINT32), @hashed(replace(x::TEXT, 'pg_catalog.', '')))
        """,
        // Overloads share one row of `pg_proc`, so the types of the arguments are ignored.
        "regprocedure": "(x) AS @regproc(split_part(x::TEXT, '(', 1))",
        "regproc_name regprocedure_name": "(x) AS x::TEXT",
        "_pg_numeric_precision": """
        (t, m) AS if(t = 1700 AND m >= 4, (m - 4) >> 16, MAP {21: 16, 23: 32, 20: 64, 700: 24, 701: 53}[t::INT])
        """,
        "_pg_numeric_scale":
            "(t, m) AS CASE WHEN t IN (20, 21, 23) THEN 0 WHEN t = 1700 AND m >= 4 THEN (m - 4) & 65535 END",
    ]

    private static let sizes: [String: String] = [
        "pg_relation_size": """
        (o) AS @size(o, 1), (o, f) AS @size(o, 1) * CASE WHEN f::TEXT = 'main' THEN 1
        WHEN f::TEXT IN ('fsm', 'vm', 'init') THEN 0 ELSE error('invalid fork name "' || f::TEXT || '"') END
        """,
        "pg_table_size": "(o) AS @size(o, 2)",
        "pg_indexes_size": "(o) AS @size(o, 3)",
        "pg_total_relation_size": "(o) AS @size(o, 2) + @size(o, 3)",
        "pg_database_size": "(d) AS @using(getvariable('@total_size'), d)",
        // Like PostgreSQL, it takes the first unit in which the rounded number is below 10240.
        "pg_size_pretty": """
        (n) AS [[round(@b / pow(1024, @e))::INT8 || ' ' || ['bytes', 'kB', 'MB', 'GB', 'TB', 'PB'][@e + 1]
        FOR @e IN range(6) IF @e = 5 OR abs(@b) / pow(1024, @e) < 10239.5][1] FOR @b IN [n::DOUBLE]][1]
        """,
    ]

    private static let constants: [String: String] = [
        "obj_description col_description shobj_description pg_get_triggerdef pg_get_ruledef pg_get_partkeydef":
            "(o) AS @using(NULL::TEXT, o), (o, x) AS @using(@using(NULL::TEXT, o), x)",
        "pg_get_function_arguments pg_get_function_identity_arguments pg_get_function_result pg_get_function_sqlbody":
            "(o) AS NULL::TEXT",
        "pg_get_functiondef pg_get_statisticsobjdef_columns pg_tablespace_location":
            "(o) AS NULL::TEXT",
        "pg_tablespace_size pg_stat_get_numscans":
            "(o) AS @using(NULL::INT8, o)",
        "_pg_char_max_length": "(t, m) AS NULL::INT",
        "pg_relation_is_publishable pg_statistics_obj_is_visible": "(o) AS false",
        "pg_is_in_recovery": "() AS false",
        "pg_blocking_pids": "(p) AS @using([]::INT[], p)",
        "pg_advisory_unlock_all": "() AS ''",
        "getdatabaseencoding": "() AS 'UTF8'",
        "pg_encoding_to_char": "(e) AS if(e = 6, 'UTF8', '')",
        "pg_char_to_encoding": "(e) AS if(e = 'UTF8', 6, -1)",
    ]

    private static let general: [String: String] = [
        "quote_ident": """
        (s) AS if(regexp_full_match(s::TEXT, '[a-z_][a-z0-9_]*') AND NOT list_contains(getvariable('@keywords'), s::TEXT),
        s::TEXT, '"' || replace(s::TEXT, '"', '""') || '"')
        """,
        "quote_literal": "(s) AS '''' || replace(s::TEXT, '''', '''''') || ''''",
        "parse_ident": #"""
        (s) AS [if(@p[1] = '"', replace(@p[2:-2], '""', '"'), lower(trim(@p)))
        FOR @p IN regexp_extract_all(s::TEXT, '"(?:[^"]|"")*"|[^."\s][^."]*')]
        """#,
        "format": """
        (f, a) AS @formatted(f, [a::TEXT]), (f, a, b) AS @formatted(f, [a::TEXT, b::TEXT]),
        (f, a, b, c) AS @formatted(f, [a::TEXT, b::TEXT, c::TEXT])
        """,
        "string_to_array": "(s, d) AS if(s = '', [], string_split(s, d))",
        "array_remove": "(a, x) AS [@e FOR @e IN a IF @e IS DISTINCT FROM x]",
        "array_lower": "(a, d) AS if(array_length(a, d) > 0, 1, NULL)",
        "array_upper": "(a, d) AS nullif(array_length(a, d), 0)::INT",
        "vector_array_lower": "(a, d) AS @array_lower(a, d) - 1",
        "vector_array_upper": "(a, d) AS @array_upper(a, d) - 1",
    ]

    /// The conversions of an object's name or OID to either.
    private static func casts(_ kind: String) -> [String: String] {
        let noun = ["class": "relation", "namespace": "schema"][kind] ?? kind
        let name = kind == "type" ? "regexp_replace(@n, ' *[(][0-9, ]*[)]', '')" : "@n"
        return [
            "to_reg\(kind)": """
            (x) AS [coalesce(TRY_CAST(@n AS UINT32), getvariable('@\(kind)_oids')[@key(\(name))]) FOR @n IN [x::TEXT]][1]
            """,
            "to_reg\(kind)_name": "(x) AS getvariable('@\(kind)_names')[@to_reg\(kind)(x)]",
            "reg\(kind)": """
            (x) AS coalesce(@to_reg\(kind)(x), error('\(noun) "' || x::TEXT || '" does not exist'))
            """,
            "reg\(kind)_name": "(x) AS getvariable('@\(kind)_names')[@reg\(kind)(x)]",
        ]
    }

    /// The functions that return rows, as lists.
    static let sets: [String: String] = [
        "generate_series": "(a, b) AS generate_series(a, b), (a, b, s) AS generate_series(a, b, s)",
        "generate_subscripts": "(a, d) AS generate_series(1, array_length(a, d))::INT[]",
        "vector_generate_subscripts": "(a, d) AS range(array_length(a, d))::INT[]",
        "_pg_expandarray": "(a) AS list_transform(a, lambda @e, @i: {x: @e, n: @i::INT})",
        "pg_partition_ancestors": "(o) AS []::UINT32[]",
    ]

    /// The macros that only other definitions call.
    static let helpers: [String: String] = [
        // DuckDB can't bind a statement's parameter that a macro ignores.
        "using": "(v, x) AS if(x::TEXT IS NULL, NULL, v)",
        "size": "(o, n) AS getvariable('@class_sizes')[@regclass(o)][n]",
        "hashed": "(x) AS (md5_number_lower(x::TEXT) >> 33)::UINT32",
        "key": "(s) AS lower(array_to_string(@parse_ident(s), '.'))",
        "spellings": """
        (s, n, v) AS [s || '.' || n, if(v, n, NULL), if(s = getvariable('@own').main, 'main.' || n, NULL)]
        """,
        "qualified": "(s, n, v) AS if(v, '', @quote_ident(s) || '.') || @quote_ident(n)",
        "listed": "(a) AS '(' || array_to_string([@quote_ident(@e) FOR @e IN a], ', ') || ')'",
        "setting": """
        (n, b) AS coalesce(getvariable('@values')[lower(n::TEXT)],
        if(b::BOOL, NULL, error('unrecognized configuration parameter "' || n::TEXT || '"')))
        """,
        "constraint_kind":
            "(k) AS MAP {'p': 'PRIMARY KEY', 'u': 'UNIQUE', 'f': 'FOREIGN KEY', 'c': 'CHECK'}[k]",
        "privilege_names": """
        (s) AS [MAP {'r': 'SELECT', 'a': 'INSERT', 'w': 'UPDATE', 'd': 'DELETE', 'D': 'TRUNCATE', 'x': 'REFERENCES',
        'U': 'USAGE'}[@e] FOR @e IN string_split(s, '')]
        """,
        "may": """
        (t, p) AS list_has_any(@privilege_names(getvariable('@privileges')[@regclass(t)]),
        string_split_regex(upper(p), ' *, *'))
        """,
        "may_in":
            "(s, p) AS list_bool_or([getvariable('@creatable')[@regnamespace(s)], p ILIKE '%usage%'])",
        "as_user": "(u, b) AS if(@regrole(u) = 10, b, NULL)",
        "formatted": """
        (f, a) AS array_to_string(list_transform(regexp_extract_all(f, '(?:[^%]|%%)*%[sIL]|(?s).+'), lambda @e, @i:
        replace(regexp_replace(@e, '%[sIL]$', ''), '%%', '%') || CASE @e[-2:] WHEN '%s' THEN coalesce(a[@i], '')
        WHEN '%I' THEN @quote_ident(a[@i]) WHEN '%L' THEN coalesce(@quote_literal(a[@i]), 'NULL') ELSE '' END), '')
        """,
    ]

    /// The query of a map, for a query of keys and values.
    private static func map(_ pairs: String) -> String {
        """
        SELECT coalesce(map_from_entries(list((k, v))), MAP {})
        FROM (SELECT k, min(v) AS v FROM (\(pairs)) t(k, v) WHERE k IS NOT NULL AND v IS NOT NULL GROUP BY k)
        """
    }

    /// Queries of one value.
    static let variables: [String: String] = [
        "own": "SELECT s FROM @session s",
        "values": map("SELECT lower(name), setting FROM @settings"),
        "keywords":
            "SELECT list(lower(keyword_name)) FROM duckdb_keywords() WHERE keyword_category <> 'unreserved'",
        "hidden_classes": "SELECT coalesce(list(oid), []) FROM @classes WHERE NOT visible",
        "hidden_types": "SELECT coalesce(list(oid), []) FROM @types WHERE NOT visible",
        "class_oids": map(
            """
            SELECT lower(unnest(@spellings(nspname, name, visible))), oid FROM @classes
            UNION ALL SELECT unnest([name, 'pg_catalog.' || name]), oid FROM @builtins
            """),
        "class_names": map(
            "SELECT oid, @qualified(nspname, name, visible) FROM @classes UNION ALL FROM @builtins"),
        "type_oids": map(
            """
            SELECT lower(unnest(@spellings(nspname, name, visible) || [spelled])), oid FROM @types
            UNION ALL SELECT name || '[]', arr FROM @types WHERE arr > 0
            UNION ALL VALUES ('int', 23::UINT32), ('int[]', 1007), ('decimal', 1700), ('trigger', 2279)
            """),
        "type_names": map(
            """
            SELECT oid, coalesce(spelled, @qualified(nspname, name, visible)) FROM @types UNION ALL VALUES
            (2249::UINT32, 'record'), (2275, 'cstring'), (2277, 'anyarray'), (2283, 'anyelement'), (3500, 'anyenum')
            """),
        "namespace_oids": map("SELECT lower(name), oid FROM @schemas"),
        "namespace_names": map("SELECT oid, @quote_ident(name) FROM @schemas"),
        "class_sizes": map(
            """
            SELECT c.oid, if(s.oid IS NULL, [0, 0, 0], [own, own + staged, indexed])
            FROM @classes c LEFT JOIN @sizes s ON s.oid = c.oid
            """),
        "total_size": """
        SELECT if(count(own) = count(*), coalesce(sum(own + staged + indexed), 0), NULL)::INT8
        FROM @sizes JOIN @classes USING (oid) WHERE kind <> 'i'
        """,
        "creatable": map("SELECT oid, creates FROM @schemas"),
        "privileges": map("SELECT oid, privileges FROM @classes"),
        "queries": map("SELECT oid, query || ';' FROM @classes"),
        "identities": map(
            "SELECT rel || ' ' || col, @qualified(nspname, name, false) FROM @sequences JOIN @classes USING (oid)"
        ),
        "constraint_texts": map(
            """
            SELECT k.oid, concat(@constraint_kind(k.kind), ' ', coalesce(expression, @listed(cols)),
            ' REFERENCES ' || @qualified(nspname, c.name, visible) || @listed(fcols) || ' NOT ENFORCED')
            FROM @constraints k LEFT JOIN @classes c ON c.oid = frel
            """),
        "index_texts": map(
            """
            SELECT c.oid, [format('CREATE {}INDEX {} ON {} USING btree {}', if(uniq, 'UNIQUE ', ''), @quote_ident(c.name),
            @qualified(t.nspname, t.name, false), @listed(cols))] || [@quote_ident(e) FOR e IN cols]
            FROM @indexes JOIN @classes c USING (oid) JOIN @classes t ON t.oid = rel
            """),
    ]
}
