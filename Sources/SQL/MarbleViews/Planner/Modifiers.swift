internal import MarbleJSON

/// The `DISTINCT`, `ORDER BY` and `LIMIT` of a query.
struct Modifiers {
    /// The expressions of `DISTINCT ON`; empty for `DISTINCT`.
    private(set) var distinct: [Syntax]?
    private var orders: [Syntax] = []
    private var limit: Syntax?

    init(_ query: Syntax) throws {
        for modifier in query.list("modifiers") {
            switch modifier.type {
            case "DISTINCT_MODIFIER": distinct = modifier.list("distinct_on_targets")
            case "ORDER_MODIFIER": orders = modifier.list("orders")
            case "LIMIT_MODIFIER" where ["", "ROW_COUNT"].contains(modifier.text("limit_type")):
                limit = modifier
            default: throw UnsupportedConstruct("LIMIT with a percentage")
            }
        }
    }

    /// The resolved terms of `ORDER BY`; none unless they decide which rows the result has.
    func order(items: [Syntax], named names: [String], in scope: Scope) throws -> [(
        expression: Syntax, direction: String
    )] {
        guard limit != nil || distinct?.isEmpty == false else { return [] }
        return try orders.flatMap { term in
            let expression: Syntax = term["expression"] ?? .null
            let isAll: Bool = expression.category == "STAR" && expression.child("expr") == nil
            return try
                (isAll ? items : [Self.resolve(expression, items: items, named: names, in: scope)])
                .map { ($0, term.direction) }
        }
    }

    /// A term that may be the position or the name of an item of the select list.
    static func resolve(_ term: Syntax, items: [Syntax], named names: [String], in scope: Scope)
        throws -> Syntax
    {
        if let position = term.integer ?? term["index"]?.integerValue.map({ Int($0) }),
            position > 0, position <= items.count
        {
            return items[position - 1]
        }
        if let item = term.name.flatMap({ scope.aliases[$0.folded] }) { return item }
        return try names.firstIndex { $0.folded == term.name?.folded }.map { items[$0] }
            ?? scope.resolve(term)
    }

    func limit(_ given: Relation, by order: [String], in query: QueryPlanner) async throws
        -> Relation
    {
        guard let limit else { return given }
        guard let count = limit.child("limit")?.integer,
            let offset = limit.child("offset").map(\.integer) ?? 0, count < 1 << 48,
            offset < 1 << 48
        else {
            throw UnsupportedConstruct("OFFSET without LIMIT, or a computed LIMIT or OFFSET")
        }
        guard !order.isEmpty || count == 0 || given.isSingle || !query.functions.isIncremental
        else {
            throw UnsupportedConstruct("LIMIT without ORDER BY")
        }
        var relation: Relation = given
        try WindowPlanner(query: query).keep(
            count, after: offset, of: &relation.node, by: [], order: order)
        relation.isSingle = given.isSingle || count <= 1
        return relation
    }
}
