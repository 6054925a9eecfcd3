/// The queries that stand for the relations of `pg_catalog`. The caller is the only role, and has the OID 10.
enum CatalogRelations {
    static let all: [String: String] = objects.merging(server) { $1 }
        .merging(absent.mapValues(empty)) { $1 }

    /// The labels of the enum that stands for the type `"char"` of `typtype`.
    static let typeKinds: [String] = ["b", "c", "d", "e", "m", "p", "r"]

    private static let objects: [String: String] = [
        "pg_namespace":
            "SELECT oid, name AS nspname, 10::UINT32 AS nspowner, NULL::TEXT[] AS nspacl FROM @schemas",
        "pg_class": """
        SELECT oid, name AS relname, ns AS relnamespace, 10::UINT32 AS relowner, kind AS relkind,
        (CASE WHEN kind = 'i' THEN 403 WHEN kind IN ('r', 'm') THEN 2 ELSE 0 END)::UINT32 AS relam,
        tuples AS reltuples, width AS relnatts, if(nspname = 'pg_temp_1', 't', 'p') AS relpersistence,
        oid IN (SELECT rel FROM @indexes) AS relhasindex, coalesce(checks, 0)::INT2 AS relchecks,
        oid IN (SELECT unnest([rel, frel]) FROM @constraints WHERE kind = 'f') AS relhastriggers,
        [format('{0}={1}/{0}', @current_user(), privileges)] AS relacl, true AS relispopulated,
        'd' AS relreplident, NULL::TEXT[] AS reloptions, NULL::TEXT AS relpartbound, \("0", as: "relpages relallvisible"),
        \("0::UINT32", as: "reltype reloftype relfilenode reltablespace reltoastrelid relrewrite relfrozenxid relminmxid"),
        \("false", as: "relisshared relhasrules relhassubclass relrowsecurity relforcerowsecurity relispartition")
        FROM @classes LEFT JOIN (SELECT rel, count(*) AS checks FROM @constraints WHERE kind = 'c' GROUP BY rel) ON rel = oid
        """,
        "pg_attribute": """
        SELECT rel AS attrelid, name AS attname, typ AS atttypid, len AS attlen, num AS attnum, mod AS atttypmod,
        required AS attnotnull, expression IS NOT NULL AS atthasdef, identity AS attidentity,
        if(computed, 's', '') AS attgenerated, (typ IN (SELECT arr FROM @types))::INT AS attndims,
        len BETWEEN 1 AND 8 AS attbyval, 'i' AS attalign, 'p' AS attstorage, '' AS attcompression, true AS attislocal,
        0 AS attinhcount, 0::UINT32 AS attcollation, \("-1", as: "attstattarget attcacheoff"),
        \("false", as: "atthasmissing attisdropped"), \("NULL::TEXT[]", as: "attacl attoptions attfdwoptions attmissingval")
        FROM @attributes
        """,
        "pg_attrdef": """
        SELECT @hashed((rel, num)) AS oid, rel AS adrelid, num AS adnum, expression AS adbin
        FROM @attributes WHERE expression IS NOT NULL
        """,
        "pg_index": """
        SELECT oid AS indexrelid, rel AS indrelid, \("len(nums)::INT2", as: "indnatts indnkeyatts"), uniq AS indisunique,
        prim AS indisprimary, nums AS indkey, [0::INT2 FOR n IN nums] AS indoption,
        \("[0::UINT32 FOR n IN nums]", as: "indcollation indclass"), \("NULL::TEXT", as: "indexprs indpred"),
        \("true", as: "indimmediate indisvalid indisready indislive"),
        \("false", as: "indnullsnotdistinct indisexclusion indisclustered indcheckxmin indisreplident") FROM @indexes
        """,
        "pg_constraint": """
        SELECT k.oid, k.name AS conname, ns AS connamespace, k.kind AS contype, rel AS conrelid, ind AS conindid,
        frel AS confrelid, nums AS conkey, fnums AS confkey, expression AS conbin, 0 AS coninhcount,
        \("if(frel > 0, 'a', ' ')", as: "confupdtype confdeltype"), if(frel > 0, 's', ' ') AS confmatchtype,
        frel = 0 AS convalidated, true AS conislocal, \("false", as: "condeferrable condeferred connoinherit"),
        \("0::UINT32", as: "contypid conparentid"), \("NULL::UINT32[]", as: "conpfeqop conexclop confdelsetcols")
        FROM @constraints k JOIN @classes c ON c.oid = rel
        """,
        "pg_type": """
        SELECT oid, name AS typname, ns AS typnamespace, 10::UINT32 AS typowner, len AS typlen,
        len BETWEEN 1 AND 8 AS typbyval, kind::ENUM('\(typeKinds.joined(separator: "', '"))') AS typtype,
        category AS typcategory, true AS typisdefined, ',' AS typdelim, elem AS typelem, arr AS typarray,
        stem || 'in' AS typinput, stem || 'out' AS typoutput, stem || 'recv' AS typreceive, stem || 'send' AS typsend,
        'i' AS typalign, 'p' AS typstorage, -1 AS typtypmod, 0 AS typndims, NULL::TEXT[] AS typacl,
        \("0::UINT32", as: "typrelid typbasetype typcollation"), \("false", as: "typispreferred typnotnull"),
        \("NULL::TEXT", as: "typdefaultbin typdefault")
        FROM (SELECT *, CASE WHEN category = 'A' THEN 'array_' WHEN kind = 'e' THEN 'enum_'
        WHEN regexp_full_match(name, 'bool|bytea|.*char|name|int[248].*|text|oid|float.|unknown') THEN name
        ELSE name || '_' END AS stem FROM @types)
        """,
        "pg_enum": """
        SELECT @hashed((t.oid, label)) AS oid, t.oid AS enumtypid, n::REAL AS enumsortorder, label AS enumlabel
        FROM (SELECT oid, unnest(labels) AS label, generate_subscripts(labels, 1) AS n FROM @types) t
        """,
        "pg_sequence": """
        SELECT oid AS seqrelid, 20::UINT32 AS seqtypid, initial AS seqstart, step AS seqincrement, high AS seqmax,
        low AS seqmin, cached AS seqcache, cycles AS seqcycle FROM @sequences
        """,
        "pg_depend": """
        SELECT \("@regclass('pg_class')", as: "classid refclassid"), oid AS objid, 0 AS objsubid, rel AS refobjid,
        num::INT AS refobjsubid, 'i' AS deptype FROM @sequences WHERE rel > 0
        """,
        "pg_tables": """
        SELECT nspname AS schemaname, name AS tablename, @current_user() AS tableowner, NULL::TEXT AS tablespace,
        oid IN (SELECT rel FROM @indexes) AS hasindexes, \("false", as: "hasrules hastriggers rowsecurity")
        FROM @classes WHERE kind = 'r'
        """,
        "pg_views": """
        SELECT nspname AS schemaname, name AS viewname, @current_user() AS viewowner, query AS definition
        FROM @classes WHERE kind = 'v'
        """,
        "pg_matviews": """
        SELECT nspname AS schemaname, name AS matviewname, @current_user() AS matviewowner, NULL::TEXT AS tablespace,
        oid IN (SELECT rel FROM @indexes) AS hasindexes, true AS ispopulated, query AS definition
        FROM @classes WHERE kind = 'm'
        """,
        "pg_indexes": """
        SELECT t.nspname AS schemaname, t.name AS tablename, c.name AS indexname, NULL::TEXT AS tablespace,
        @pg_get_indexdef(c.oid) AS indexdef FROM @indexes JOIN @classes c USING (oid) JOIN @classes t ON t.oid = rel
        """,
        "pg_sequences": """
        SELECT nspname AS schemaname, name AS sequencename, @current_user() AS sequenceowner, 'bigint' AS data_type,
        initial AS start_value, low AS min_value, high AS max_value, step AS increment_by, cycles AS cycle,
        cached AS cache_size, NULL::INT8 AS last_value FROM @sequences JOIN @classes USING (oid)
        """,
        "pg_stat_user_tables": """
        SELECT oid AS relid, nspname AS schemaname, name AS relname, tuples::INT8 AS n_live_tup
        FROM @classes WHERE kind IN ('r', 'm')
        """,
        "pg_statio_user_tables": """
        SELECT oid AS relid, nspname AS schemaname, name AS relname FROM @classes WHERE kind IN ('r', 'm')
        """,
    ]

    private static let server: [String: String] = [
        "pg_database": """
        SELECT 5::UINT32 AS oid, db AS datname, 10::UINT32 AS datdba, 6 AS encoding, 'c' AS datlocprovider,
        false AS datistemplate, true AS datallowconn, -1 AS datconnlimit, 1663::UINT32 AS dattablespace,
        \("'C'", as: "datcollate datctype"), \("NULL::TEXT", as: "daticulocale datcollversion"), NULL::TEXT[] AS datacl
        FROM @session
        """,
        "pg_roles": """
        SELECT usr AS rolname, super AS rolsuper, \("true", as: "rolinherit rolcanlogin"), -1 AS rolconnlimit,
        \("false", as: "rolcreaterole rolcreatedb rolreplication rolbypassrls"), '********' AS rolpassword,
        NULL::TIMESTAMPTZ AS rolvaliduntil, NULL::TEXT[] AS rolconfig, 10::UINT32 AS oid FROM @session
        """,
        "pg_user": """
        SELECT usr AS usename, 10::UINT32 AS usesysid, super AS usesuper, \("false", as: "usecreatedb userepl usebypassrls"),
        '********' AS passwd, NULL::TIMESTAMPTZ AS valuntil, NULL::TEXT[] AS useconfig FROM @session
        """,
        "pg_settings": """
        SELECT name, setting, 'user' AS context, 'string' AS vartype, 'session' AS source, NULL::TEXT[] AS enumvals,
        \("NULL::TEXT", as: "unit category short_desc extra_desc min_val max_val boot_val reset_val") FROM @settings
        """,
        "pg_prepared_statements": """
        SELECT name, statement, to_timestamp(created) AS prepare_time,
        [getvariable('@type_names')[t] FOR t IN oids] AS parameter_types FROM @statements
        """,
        "pg_stat_activity": """
        SELECT 5::UINT32 AS datid, datname, pid, usename, application_name, client_addr, client_port,
        to_timestamp(query_start) AS query_start, state, query, 'client backend' AS backend_type,
        @regrole(usename) AS usesysid, NULL::INT AS leader_pid, \("NULL::UINT32", as: "backend_xid backend_xmin"),
        to_timestamp(backend_start) AS backend_start, to_timestamp(xact_start) AS xact_start,
        to_timestamp(state_change) AS state_change, NULL::INT8 AS query_id,
        \("NULL::TEXT", as: "client_hostname wait_event_type wait_event") FROM @activity
        """,
        "pg_cursors": "SELECT *, false AS is_scrollable FROM @cursors",
        "pg_am":
            "FROM (VALUES (2::UINT32, 'heap', 't'), (403, 'btree', 'i')) t(oid, amname, amtype)",
        "pg_tablespace": """
        SELECT 1663::UINT32 AS oid, 'pg_default' AS spcname, 10::UINT32 AS spcowner, \("NULL::TEXT[]", as: "spcacl spcoptions")
        """,
        // Drivers join the types to their conversion functions, and recognize arrays by the names of those.
        "pg_proc": """
        SELECT @regproc(name) AS oid, name AS proname, 11::UINT32 AS pronamespace, 10::UINT32 AS proowner,
        if(kind = 'aggregate', 'a', 'f') AS prokind, kind LIKE 'table%' AS proretset, 'v' AS provolatile, 's' AS proparallel,
        []::UINT32[] AS proargtypes, NULL::UINT32[] AS proallargtypes, NULL::INT2 AS pronargs, name AS prosrc,
        NULL::TEXT AS proargdefaults, result::UINT32 AS prorettype,
        \("0::UINT32", as: "prolang provariadic"), \("false", as: "prosecdef proleakproof proisstrict"),
        \("NULL::TEXT[]", as: "proargmodes proargnames proconfig proacl")
        FROM (SELECT name, min(kind) AS kind, if(min(result) = max(result), min(result), 2283) AS result
        FROM (SELECT function_name, function_type, coalesce(MAP {'BOOLEAN': 16, 'BLOB': 17, 'BIGINT': 20, 'INTEGER': 23,
        'VARCHAR': 25, 'DOUBLE': 701, 'DATE': 1082, 'TIMESTAMP': 1114, 'TIMESTAMP WITH TIME ZONE': 1184, 'INTERVAL': 1186,
        'UUID': 2950}[return_type], if(function_type LIKE 'table%', 2249, 2283)) FROM system.main.duckdb_functions()
        WHERE internal AND function_type <> 'pragma' AND NOT starts_with(function_name, 'marble_')
        UNION ALL SELECT unnest([typinput, typreceive, typoutput, typsend]), 'scalar', unnest([own, own, 2275, 17])
        FROM (SELECT *, CASE typcategory WHEN 'A' THEN 2277 WHEN 'E' THEN 3500 ELSE oid END AS own FROM @pg_type())
        ) t(name, kind, result) GROUP BY name)
        """,
        "pg_get_keywords": """
        SELECT lower(keyword_name) AS word, upper(keyword_category[1]) AS catcode, keyword_category AS catdesc
        FROM duckdb_keywords()
        """,
        "pg_timezone_names": "FROM pg_timezone_names()",
    ]

    /// The relations of features that don't exist. Semicolons separate their columns by type: OID, text, Boolean,
    /// integer, list of text, and list of OIDs.
    private static let absent: [String: String] = [
        "pg_aggregate": "aggfnoid aggtransfn aggfinalfn aggtranstype; aggkind agginitval",
        "pg_auth_members": "roleid member grantor;; admin_option",
        "pg_available_extensions": "; name default_version installed_version comment",
        "pg_cast": "oid castsource casttarget castfunc; castcontext castmethod",
        "pg_collation":
            "oid collnamespace collowner; collname collprovider collcollate collctype colliculocale; collisdeterministic; collencoding",
        "pg_conversion": "oid connamespace; conname; condefault; conforencoding contoencoding",
        "pg_db_role_setting": "setdatabase setrole;;;; setconfig",
        "pg_default_acl": "oid defaclrole defaclnamespace; defaclobjtype;;; defaclacl",
        "pg_description": "objoid classoid; description;; objsubid",
        "pg_event_trigger": "oid evtowner evtfoid; evtname evtevent evtenabled;;; evttags",
        "pg_extension": "oid extowner extnamespace; extname extversion; extrelocatable",
        "pg_foreign_data_wrapper":
            "oid fdwowner fdwhandler fdwvalidator; fdwname;;; fdwacl fdwoptions",
        "pg_foreign_server": "oid srvowner srvfdw; srvname srvtype srvversion;;; srvacl srvoptions",
        "pg_foreign_table": "ftrelid ftserver;;;; ftoptions",
        "pg_inherits": "inhrelid inhparent;; inhdetachpending; inhseqno",
        "pg_language": "oid lanowner lanplcallfoid; lanname; lanispl lanpltrusted",
        "pg_largeobject_metadata": "oid lomowner;;;; lomacl",
        "pg_locks": "database relation classid objid; locktype mode; granted; pid",
        "pg_opclass":
            "oid opcmethod opcnamespace opcowner opcfamily opcintype; opcname; opcdefault",
        "pg_operator": "oid oprnamespace oprleft oprright oprresult oprcode; oprname oprkind",
        "pg_opfamily": "oid opfmethod opfnamespace; opfname",
        "pg_partitioned_table": "partrelid; partstrat;; partnatts;; partattrs",
        "pg_policies": "; schemaname tablename policyname permissive cmd qual with_check;;; roles",
        "pg_policy": "oid polrelid; polname polcmd polqual polwithcheck; polpermissive;;; polroles",
        "pg_prepared_xacts": "transaction; gid prepared owner database",
        "pg_publication":
            "oid pubowner; pubname; puballtables pubinsert pubupdate pubdelete pubtruncate pubviaroot",
        "pg_publication_namespace": "oid pnpubid pnnspid",
        "pg_publication_rel": "oid prpubid prrelid; prqual;;;; prattrs",
        "pg_range": "rngtypid rngsubtype rngmultitypid rngcollation",
        "pg_rewrite": "oid ev_class; rulename ev_type ev_enabled; is_instead",
        "pg_shdescription": "objoid classoid; description",
        "pg_statistic_ext": "oid stxrelid stxnamespace; stxname;; stxstattarget; stxkind",
        "pg_subscription": "oid subdbid subowner; subname; subenabled;; subpublications",
        "pg_trigger":
            "oid tgrelid tgparentid tgfoid tgconstraint tgconstrrelid; tgname tgenabled; tgisinternal tgdeferrable tginitdeferred; tgtype",
        "pg_ts_config": "oid cfgnamespace cfgparser; cfgname",
        "pg_user_mappings": "umid srvid umuser; srvname usename;;; umoptions",
    ]

    /// A query without rows, for columns in the format of `absent`.
    static func empty(_ columns: String) -> String {
        let types = ["UINT32", "TEXT", "BOOL", "INT", "TEXT[]", "UINT32[]"]
        let groups = zip(types, columns.split(separator: ";", omittingEmptySubsequences: false))
            .filter { !$1.isEmpty }.map { "\("NULL::" + $0, as: String($1))" }
        return "SELECT \(groups.joined(separator: ", ")) WHERE false"
    }
}
