internal import MarbleSQLSyntax

/// The definitions of PostgreSQL's catalog in DuckDB. In their SQL, `@` stands for the prefix of another definition's name.
enum CatalogLibrary {
    enum Step {
        case fill(CatalogFact)
        case run(String)
    }

    static let relations: [String: String] = CatalogRelations.all.merging(
        InformationSchema.views.map { ("information_schema_\($0)", $1) }
    ) { $1 }

    static let vocabulary: CatalogVocabulary = CatalogVocabulary(
        relations: Set(relations.keys), functions: Set(CatalogFunctions.scalars.keys),
        setFunctions: Set(CatalogFunctions.sets.keys), settings: Set(Setting.all.keys))

    private static let creations: [String: String] = Dictionary(
        uniqueKeysWithValues: [
            relations.map { ($0, "CREATE TEMP MACRO @\($0)() AS TABLE \($1)") },
            [CatalogFunctions.scalars, CatalogFunctions.sets, CatalogFunctions.helpers].joined()
                .map { ($0, "CREATE TEMP MACRO @\($0)\($1)") },
            CatalogFunctions.variables.map { ($0, "SET VARIABLE @\($0) = (\($1))") },
        ].joined()
    ).mapValues { $0.split(separator: "@").joined(separator: CatalogVocabulary.prefix) }

    /// What defines some names, each after those that it uses.
    static func steps(for names: [String]) -> [Step] {
        var (steps, seen) = ([Step](), Set<String>())
        func add(_ name: String) {
            guard seen.insert(name).inserted else { return }
            if let fact = CatalogFact(rawValue: name) { return steps.append(.fill(fact)) }
            guard let creation = creations[name] else { return }
            CatalogVocabulary.macros(in: creation).forEach(add)
            steps.append(.run(creation))
        }
        names.forEach(add)
        return steps
    }
}

extension DefaultStringInterpolation {
    /// Appends the items of a select list that have the same value. Spaces separate their names.
    mutating func appendInterpolation(_ value: String, as names: String) {
        appendLiteral(
            names.split(separator: " ").map { "\(value) AS \($0)" }.joined(separator: ", "))
    }
}
