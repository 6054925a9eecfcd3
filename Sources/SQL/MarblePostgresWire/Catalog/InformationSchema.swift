/// The queries that stand for the views of `information_schema`, with PostgreSQL's names of types.
enum InformationSchema {
    /// The columns that name an object, for the alias of its row in `classes`.
    private static func naming(_ kind: String, _ row: String = "c", name: String? = nil) -> String {
        "@current_database() AS \(kind)_catalog, \(row).nspname AS \(kind)_schema, \(name ?? row).name AS \(kind)_name"
    }

    private static let constraint: String = naming("constraint", name: "k")
    private static let constraints: String = "@constraints k JOIN @classes c ON c.oid = k.rel"
    /// Unlike PostgreSQL, the default dialect lists the materialized views, so that the editors of dashboards offer them.
    private static let isListed: String = "(c.kind <> 'm' OR NOT getvariable('@own').in_dialect)"

    static let views: [String: String] = [
        "schemata": """
        SELECT @current_database() AS catalog_name, name AS schema_name, @current_user() AS schema_owner,
        \("NULL::TEXT", as: "default_character_set_catalog default_character_set_schema default_character_set_name sql_path")
        FROM @schemas
        """,
        "tables": """
        SELECT \(naming("table")), CASE WHEN kind = 'v' THEN 'VIEW' WHEN kind = 'm' THEN 'MATERIALIZED VIEW'
        WHEN nspname = 'pg_temp_1' THEN 'LOCAL TEMPORARY' ELSE 'BASE TABLE' END AS table_type,
        \("NULL::TEXT", as: "self_referencing_column_name reference_generation"),
        \("NULL::TEXT", as: "user_defined_type_catalog user_defined_type_schema user_defined_type_name"),
        if(kind = 'r', 'YES', 'NO') AS is_insertable_into, 'NO' AS is_typed, NULL::TEXT AS commit_action
        FROM @classes c WHERE kind IN ('r', 'v', 'm') AND \(isListed)
        """,
        "columns": """
        SELECT \(naming("table")), a.name AS column_name, a.num::INT AS ordinal_position,
        if(computed, NULL, expression) AS column_default, if(required, 'NO', 'YES') AS is_nullable,
        if(elem > 0, 'ARRAY', spelled) AS data_type, \("NULL::INT", as: "character_maximum_length character_octet_length"),
        @_pg_numeric_precision(typ, mod) AS numeric_precision,
        CASE WHEN typ = 1700 THEN 10 WHEN category = 'N' THEN 2 END AS numeric_precision_radix,
        @_pg_numeric_scale(typ, mod) AS numeric_scale,
        CASE WHEN typ = 1082 THEN 0 WHEN category IN ('D', 'T') THEN 6 END AS datetime_precision,
        NULL::TEXT AS interval_type, NULL::INT AS interval_precision,
        \("NULL::TEXT", as: "character_set_catalog character_set_schema character_set_name"),
        \("NULL::TEXT", as: "collation_catalog collation_schema collation_name domain_catalog domain_schema domain_name"),
        \(naming("udt", "t")), a.num::TEXT AS dtd_identifier, if(identity = '', 'NO', 'YES') AS is_identity,
        CASE identity WHEN 'a' THEN 'ALWAYS' WHEN 'd' THEN 'BY DEFAULT' END AS identity_generation,
        initial::TEXT AS identity_start, step::TEXT AS identity_increment, high::TEXT AS identity_maximum,
        low::TEXT AS identity_minimum, if(cycles, 'YES', 'NO') AS identity_cycle,
        if(computed, 'ALWAYS', 'NEVER') AS is_generated, if(computed, expression, NULL) AS generation_expression,
        if(c.kind = 'r', 'YES', 'NO') AS is_updatable
        FROM @attributes a LEFT JOIN @sequences USING (rel, num) JOIN @classes c ON c.oid = a.rel
        JOIN @types t ON t.oid = typ WHERE c.kind <> 'i' AND \(isListed) ORDER BY c.nspname, c.name, a.num
        """,
        "views": """
        SELECT \(naming("table")), query AS view_definition, 'NONE' AS check_option,
        \("'NO'", as: "is_updatable is_insertable_into") FROM @classes c WHERE kind = 'v'
        """,
        "table_constraints": """
        SELECT \(constraint), \(naming("table")), @constraint_kind(k.kind) AS constraint_type,
        \("'NO'", as: "is_deferrable initially_deferred"), if(frel > 0, 'NO', 'YES') AS enforced FROM \(constraints)
        """,
        "key_column_usage": """
        SELECT \(constraint), \(naming("table")), unnest(k.cols) AS column_name,
        generate_subscripts(k.cols, 1)::INT AS ordinal_position,
        list_position(i.nums, unnest(fnums)) AS position_in_unique_constraint
        FROM \(constraints) LEFT JOIN @indexes i ON i.oid = ind WHERE k.kind <> 'c'
        """,
        "constraint_column_usage": """
        SELECT \(naming("table", "t")), unnest(coalesce(fcols, cols)) AS column_name, \(constraint)
        FROM \(constraints) JOIN @classes t ON t.oid = if(frel > 0, frel, rel)
        """,
        "constraint_table_usage": """
        SELECT \(naming("table", "t")), \(constraint)
        FROM \(constraints) JOIN @classes t ON t.oid = if(frel > 0, frel, rel) WHERE k.kind <> 'c'
        """,
        "referential_constraints": """
        SELECT \(constraint), \(naming("unique_constraint", "i")), 'NONE' AS match_option,
        \("'NO ACTION'", as: "update_rule delete_rule")
        FROM \(constraints) LEFT JOIN @classes i ON i.oid = ind WHERE k.kind = 'f'
        """,
        "check_constraints":
            "SELECT \(constraint), expression AS check_clause FROM \(constraints) WHERE k.kind = 'c'",
        "sequences": """
        SELECT \(naming("sequence")), 'bigint' AS data_type, 64 AS numeric_precision, 2 AS numeric_precision_radix,
        0 AS numeric_scale, initial::TEXT AS start_value, low::TEXT AS minimum_value, high::TEXT AS maximum_value,
        step::TEXT AS increment, if(cycles, 'YES', 'NO') AS cycle_option
        FROM @sequences JOIN @classes c USING (oid) WHERE rel = 0
        """,
        "table_privileges": """
        SELECT \("@current_user()", as: "grantor grantee"), \(naming("table")),
        unnest(@privilege_names(privileges)) AS privilege_type, \("'NO'", as: "is_grantable with_hierarchy")
        FROM @classes c WHERE kind IN ('r', 'v', 'm')
        """,
        "role_table_grants": "FROM @information_schema_table_privileges()",
        "routines": CatalogRelations.empty(
            "; specific_schema specific_name routine_catalog routine_schema routine_name routine_type data_type routine_definition"
        ),
        "triggers": CatalogRelations.empty(
            "; trigger_catalog trigger_schema trigger_name event_manipulation event_object_schema event_object_table action_statement action_timing"
        ),
    ]
}
