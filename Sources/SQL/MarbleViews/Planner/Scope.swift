internal import MarbleJSON

/// The names that the expressions of one `SELECT` can use.
struct Scope {
    struct Entry {
        /// Nil for a column that `USING` has merged.
        var table: String?
        var name: String
        var column: Column
        /// Whether `USING` has merged it with another.
        var needsQualifier: Bool = false
        /// Whether it is a second name of a column, which a star omits.
        var isSynonym: Bool = false
    }

    let functions: FunctionCatalog
    var entries: [Entry]
    var correlation: Correlation?
    /// The resolved items of the select list that have an alias.
    var aliases: [[UInt8]: Syntax] = [:]
    /// In `HAVING`, an alias precedes a column that isn't among these.
    var groupKeys: [Syntax]?
    var lambdaParameters: Set<[UInt8]> = []

    /// Replaces names with the plan's columns. The queries of subqueries stay as they are.
    func resolve(_ given: Syntax) throws -> Syntax {
        let node: Syntax = given.unaliased
        var inner: Scope = self
        if let groupKeys, node.name != nil || functions.isAggregate(node) {
            inner.groupKeys = nil
            let plain: Syntax = try inner.resolve(node)
            guard let name = node.name?.folded, !lambdaParameters.contains(name),
                !groupKeys.contains(plain)
            else { return plain }
            return aliases[name] ?? plain
        }
        switch node.category {
        case "COLUMN_REF":
            let parts: [String] = node.texts("column_names")
            guard !lambdaParameters.contains(parts[0].folded) else { return node }
            if let (column, fields) = own(parts) { return Syntax(column: column, fields: fields) }
            if let item = node.name.flatMap({ aliases[$0.folded] }) { return item }
            guard let (column, fields) = correlation?.find(parts) else {
                if let clock = functions.clock(for: node) { return clock }
                if functions.isPermittedClock(node) { return node }
                throw UnsupportedConstruct(
                    functions.isVolatile(node)
                        ? parts[0]
                        : "a reference to a whole row or a pseudocolumn (\(parts.joined(separator: ".")))"
                )
            }
            return Syntax(column: column, fields: fields)
        case "FUNCTION":
            if let clock = functions.clock(for: node) { return clock }
            try check(call: node)
            return try node.mappingOperands { operand in
                guard operand.category == "LAMBDA",
                    FunctionCatalog.takesLambda(node) && operand != node.arguments.first
                        || operand.text("syntax_type") == "LAMBDA_KEYWORD"
                else { return try resolve(operand) }
                inner = self
                inner.lambdaParameters.formUnion(
                    (operand["lhs"] ?? .null).parts { $0.name != nil }.compactMap(\.name?.folded))
                return try inner.resolve(operand)
            }
        case "BETWEEN", "CASE", "CAST", "COMPARISON", "CONJUNCTION", "LAMBDA", "OPERATOR",
            "SUBQUERY", "WINDOW":
            return try node.mappingOperands(resolve)
        // The parser rewrites `ARRAY (subquery)` with it.
        case "POSITIONAL_REFERENCE" where node["index"]?.integerValue == 1:
            guard let first = entries.first(where: { $0.table != nil }) else {
                throw UnsupportedConstruct("#1")
            }
            return Syntax(column: first.column)
        case "CONSTANT", "TYPE": return node
        case "STAR": throw UnsupportedConstruct("COLUMNS, or * within an expression")
        default: throw UnsupportedConstruct(node.category.replacing("_", with: " "))
        }
    }

    private func check(call: Syntax) throws {
        guard !functions.isVolatile(call) || functions.isPermittedClock(call),
            !call.flag("export_state")
        else {
            throw UnsupportedConstruct("\(call.function)()")
        }
        guard ["", "main", "pg_catalog"].contains(call.text("schema")) else {
            throw UnsupportedConstruct("the chained call \(call.text("schema")).\(call.function)()")
        }
        guard FunctionCatalog.naming.contains(call.function) else { return }
        let names: [String] =
            call.list("children").map { $0.text("alias") }
            + call.list("arguments").map {
                $0.text("name") + ($0["expression"]?.text("alias") ?? "")
            }
        if names.dropFirst(["struct_insert", "struct_update"].contains(call.function) ? 1 : 0)
            .contains("")
        {
            throw UnsupportedConstruct("\(call.function)() with an unnamed argument")
        }
    }

    fileprivate func own(_ parts: [String]) -> (column: Column, fields: ArraySlice<String>)? {
        for start in 0..<min(parts.count - 1, parts[0].folded == "main".folded ? 2 : 1) {
            if let entry = entries.first(where: {
                $0.table?.folded == parts[start].folded && $0.name.folded == parts[start + 1].folded
            }) {
                return (entry.column, parts[(start + 2)...])
            }
        }
        return entries.first { !$0.needsQualifier && $0.name.folded == parts[0].folded }.map {
            ($0.column, parts[1...])
        }
    }

    /// The resolved items that a star stands for.
    func expand(_ star: Syntax) throws -> [(name: String, expression: Syntax)] {
        let table: String = star.text("relation_name")
        let selected: [Entry] = entries.filter {
            !$0.isSynonym && (table.isEmpty ? !$0.needsQualifier : $0.table?.folded == table.folded)
        }
        guard !star.flag("columns"), star.child("expr") == nil, !selected.isEmpty else {
            throw UnsupportedConstruct(selected.isEmpty ? "\(table).*" : "COLUMNS")
        }
        for key in star.list("qualified_exclude_list")
            + star.list("rename_list").compactMap({ $0["key"] })
        where table.isEmpty
            && entries.contains(where: {
                $0.needsQualifier && $0.table?.folded == key.text("table").folded
                    && $0.name.folded == key.text("column").folded
            })
        {
            throw UnsupportedConstruct("EXCLUDE or RENAME of one side's USING column")
        }
        return try selected.compactMap { entry in
            func isNamed(by key: Syntax?) -> Bool {
                (key?.stringValue ?? key?.text("column"))?.folded == entry.name.folded
                    && [[], entry.table?.folded].contains(key?.text("table").folded)
            }
            guard
                !(star.list("exclude_list") + star.list("qualified_exclude_list")).contains(
                    where: isNamed)
            else { return nil }
            let replacement: Syntax? = star.list("replace_list").first { isNamed(by: $0["key"]) }?[
                "value"]
            return (
                star.list("rename_list").first { isNamed(by: $0["key"]) }?.text("value")
                    ?? entry.name,
                try replacement.map(resolve) ?? Syntax(column: entry.column)
            )
        }
    }
}

/// A subquery's access to the columns of the query around it.
///
/// A correlated subquery is evaluated for the distinct values of those columns, its *domain*, and then joined with the outer rows
/// (Neumann and Kemper, "Unnesting Arbitrary Queries", 2015).
final class Correlation {
    private let outer: Scope
    /// The outer columns that have been found.
    private(set) var used: [Column] = []
    /// Has a column for each of them; nil while they are being collected.
    var domain: (node: Node, columns: [Column])?

    init(_ outer: Scope) { self.outer = outer }

    /// The subquery's name for an outer column.
    func use(_ column: Column) -> Column {
        if !used.contains(column) { used.append(column) }
        return zip(used, domain?.columns ?? []).first { $0.0 == column }?.1 ?? column
    }

    fileprivate func find(_ parts: [String]) -> (column: Column, fields: ArraySlice<String>)? {
        if let (column, fields) = outer.own(parts) { return (use(column), fields) }
        // An alias hides the columns further out.
        if parts.count == 1, let item = outer.aliases[parts[0].folded] {
            return item.name.map { (use($0), []) }
        }
        return outer.correlation?.find(parts).map { (use($0.column), $0.fields) }
    }
}
