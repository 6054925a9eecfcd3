/// A table that the node fills for a statement. PostgreSQL's relations and functions are queries of these.
enum CatalogFact: String {
    case session, settings, builtins, schemas, classes, attributes, indexes, constraints, sequences
    case types, statements, cursors, activity, sizes

    /// The names and types. A column without a type has text.
    private var columns: String {
        switch self {
        case .session: "usr db version pid:INT super:BOOL main path:TEXT[] in_dialect:BOOL"
        case .settings: "name setting"
        case .statements: "name statement created:DOUBLE oids:UINT32[]"
        case .cursors: "name statement is_holdable:BOOL"
        case .activity:
            "datname pid:INT usename application_name client_addr client_port:INT query_start:DOUBLE state query "
                + "backend_start:DOUBLE xact_start:DOUBLE state_change:DOUBLE"
        case .sizes: "oid:UINT32 own:INT8 staged:INT8 indexed:INT8"
        case .builtins: "oid:UINT32 name"
        case .schemas: "oid:UINT32 name creates:BOOL"
        case .classes:
            "oid:UINT32 name ns:UINT32 nspname visible:BOOL kind privileges tuples:REAL width:INT2 query"
        case .attributes:
            "rel:UINT32 num:INT2 name typ:UINT32 len:INT2 mod:INT required:BOOL expression identity computed:BOOL"
        case .indexes: "oid:UINT32 rel:UINT32 uniq:BOOL prim:BOOL nums:INT2[] cols:TEXT[]"
        case .constraints:
            "oid:UINT32 name kind rel:UINT32 nums:INT2[] cols:TEXT[] ind:UINT32 frel:UINT32 fnums:INT2[] fcols:TEXT[] expression"
        case .sequences:
            "oid:UINT32 initial:INT8 step:INT8 low:INT8 high:INT8 cached:INT8 cycles:BOOL rel:UINT32 num:INT2 col"
        case .types:
            "oid:UINT32 name ns:UINT32 nspname visible:BOOL kind spelled len:INT2 category elem:UINT32 arr:UINT32 labels:TEXT[]"
        }
    }

    /// - Parameter rows: a literal with a JSON array of rows, whose values are strings. A list is itself JSON.
    func query(of rows: String) -> String {
        let values = zip(1..., columns.split(separator: " ")).map { number, column in
            let parts: [Substring] = column.split(separator: ":") + ["TEXT"]
            return
                "r[\(number)]\(column.hasSuffix("]") ? "::JSON" : "")::\(parts[1]) AS \(parts[0])"
        }
        return
            "SELECT \(values.joined(separator: ", ")) FROM unnest(\(rows)::JSON::TEXT[][]) AS t(r)"
    }
}
