internal import MarbleQuery

/// A query in which the expressions of a definition have the types that they will have when they are evaluated.
///
/// DuckDB describes only the parameters of queries and changes of rows, so this is how a literal in a definition gets its type.
package enum TypingQuery: Equatable {
    /// It has stored names.
    case query(String)
    /// Its names are resolved as those of the new view will be.
    case view(SQLView)

    /// Nil if the statement is no definition, or has no expression with a parameter.
    package init?(_ statement: StatementTree) {
        var list = ExpressionList()
        switch statement {
        case .object(.createView(let view, _)):
            self = .view(view)
            return
        case .object(.createMaterializedView(let created, _)):
            self = .view(created.view)
            return
        case .create(let creation):
            if let query = creation.query {
                self = .query(query.description)
                return
            }
            list.add(columnsOf: creation)
        case .type(let change):
            guard case .create(_, let query?, _) = change.action else { return nil }
            self = .query(query.description)
            return
        case .alter(let alteration): list.add(alteration)
        case .object, .index, .drop, .truncate: return nil
        case .query, .rows, .empty, .session, .setting, .configuration, .copy, .subscribe:
            return nil
        }
        guard !list.items.isEmpty else { return nil }
        self = .query("SELECT \(list.items.joined(separator: ", ")) FROM \(list.source)")
    }
}

/// The checks, defaults and generated columns that have parameters, and a relation with the columns that they may read.
private struct ExpressionList {
    private(set) var items: [String] = []
    private(set) var source: String = ""

    /// These end the type or the default of a column.
    private static let clauses: [String] = [
        "DEFAULT", "NOT", "NULL", "PRIMARY", "UNIQUE", "CHECK", "CONSTRAINT", "REFERENCES", "AS",
    ]

    mutating func add(columnsOf creation: SQLCreation) {
        let tokens = SQLTokens(creation.definition.map(\.description).joined(separator: " "))
        guard tokens.isSymbol(0, "("), let close = tokens.closing(0) else { return }
        var (typed, inferred): ([String], [String]) = ([], [])
        for item in tokens.items(1..<close, depth: 1) where !item.isEmpty {
            for check in tokens.outermost(in: item)
            where tokens.isWord(check, "CHECK") && check + 1 < close {
                if let end = tokens.closing(check + 1) { add(tokens[check + 2..<end]) }
            }
            guard !tokens.isWord(item.lowerBound, "CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK"),
                let name = tokens.name(item.lowerBound)
            else { continue }
            let type = addDefault(in: item.dropFirst(), of: tokens)
            let generation = creation.declarations.generations[name.sqlKey]
            add(generation, as: type)
            if let type {
                typed.append("CAST(NULL AS \(type)) AS \(name.sqlName)")
            } else if let generation {
                inferred.append("(\(generation)) AS \(name.sqlName)")
            }
        }
        source = "(SELECT \((typed + inferred).joined(separator: ", ")))"
    }

    mutating func add(_ alteration: SQLAlteration) {
        let alias = String(alteration.table.split(separator: ".").last ?? "t")
        source = "\(alteration.table.sqlName) AS \(alias.sqlName)"
        switch alteration.action {
        case .addCheck(let expression, _): add(expression)
        case .setDefault(let column, let expression):
            add(expression) { "\(column.sqlName) = \($0)" }
        case .column(let change):
            guard let name = change.name else { return }
            let type = addDefault(ofAddition: change.action.tokens)
            add(change.defaultValue, as: type)
            add(change.declarations.generations[name.sqlKey], as: type)
        case .retype(let retyping):
            let tokens = retyping.action.tokens
            if retyping.kind == .field { _ = addDefault(ofAddition: tokens) }
            // The column's name can be `type` too.
            guard retyping.kind == .expression, let using = tokens.first(["USING"]),
                let keyword = tokens.first(["TYPE"], from: tokens.isWord(1, "COLUMN") ? 3 : 2),
                keyword < using
            else { return }
            add(tokens[using + 1..<tokens.tokens.count], as: tokens.text(keyword + 1..<using))
        case .rename, .partition, .options, .setNullable, .identity, .addPrimaryKey, .addUnique,
            .addForeignKey,
            .dropConstraint:
            break
        }
    }

    /// Adds the default in an action that begins with `ADD`, and returns the type.
    private mutating func addDefault(ofAddition tokens: SQLTokens) -> String? {
        var position = 1
        for words in [["COLUMN"], ["IF", "NOT", "EXISTS"]] { _ = tokens.skip(words, at: &position) }
        guard tokens.isWord(0, "ADD"), let start = tokens.dottedName(at: position)?.end else {
            return nil
        }
        return addDefault(in: start..<tokens.tokens.count, of: tokens)
    }

    /// Adds the default in what follows a column's name, and returns the column's type if it declares one.
    private mutating func addDefault(in range: Range<Int>, of tokens: SQLTokens) -> String? {
        let starts = tokens.outermost(in: range).filter {
            Self.clauses.contains(tokens.word($0) ?? "")
        }
        let end = starts.first ?? range.upperBound
        let type = end > range.lowerBound ? tokens.text(range.lowerBound..<end) : nil
        if let start = starts.first(where: { tokens.isWord($0, "DEFAULT") }) {
            // A default can have the words `NOT` and `NULL`, but not as a constraint that follows it.
            let next = starts.first {
                $0 > start + 1 && !tokens.isWord($0, "NULL")
                    && (!tokens.isWord($0, "NOT")
                        || tokens.isWord($0 + 1, "NULL") && !tokens.isWord($0 - 1, "IS"))
            }
            var stop = next ?? range.upperBound
            if stop > start + 2, tokens.isWord(stop - 1, "NULL"),
                tokens.isText(stop - 2) || tokens.isSymbol(stop - 2, ")")
            {
                stop -= 1
            }
            add(tokens[start + 1..<stop], as: type)
        }
        return type
    }

    private mutating func add(_ expression: SQLText?, as type: String?) {
        add(expression) { value in type.map { "CAST(\(value) AS \($0))" } ?? value }
    }

    private mutating func add(_ expression: SQLText?, in context: (String) -> String = { $0 }) {
        guard let expression,
            expression.range.contains(where: { expression.whole.parameter($0) != nil })
        else { return }
        items.append(
            context(expression.range.count == 1 ? expression.description : expression.parenthesized)
        )
    }
}
