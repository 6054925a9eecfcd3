/// The names of PostgreSQL's catalog for which macros exist, in lowercase.
package struct CatalogVocabulary: Sendable {
    /// The macros' names begin with this.
    package static let prefix: String = "pgwire__"

    /// The names of those in `information_schema` begin with that name and an underscore.
    let relations: Set<String>
    let functions: Set<String>
    /// The functions that return rows. Their macros return lists.
    let setFunctions: Set<String>
    let settings: Set<String>
    private let triggers: WordFilter

    package init(
        relations: Set<String>, functions: Set<String>, setFunctions: Set<String>,
        settings: Set<String>
    ) {
        (self.relations, self.functions) = (relations, functions)
        (self.setFunctions, self.settings) = (setFunctions, settings)
        triggers = WordFilter(
            relations.union(functions).union(setFunctions).union(CatalogRewriter.synonyms.keys)
                .union(
                    ["pg_catalog", "pg_temp", "information_schema", "public", "oid"]
                        + DefinitionSpellings.triggers))
    }

    /// False if a text has none of the names that the catalog's passes replace.
    func mayOccur(in sql: String, database: String) -> Bool {
        triggers.mayOccur(in: sql, or: database)
    }

    private static let prefixBytes: [UInt8] = Array(prefix.utf8)

    /// The macros that a text may use, without their prefix.
    package static func macros(in sql: String) -> [String] {
        var (names, matched) = ([String](), 0)
        for index in sql.utf8.indices {
            let byte = sql.utf8[index]
            matched = byte == prefixBytes[matched] ? matched + 1 : 0
            guard matched == prefixBytes.count else { continue }
            let name = sql.utf8[index...].dropFirst().prefix(64).prefix {
                $0 == UInt8(ascii: "_") || $0 &- UInt8(ascii: "a") < 26
            }
            names.append(String(decoding: name, as: UTF8.self))
            matched = 0
        }
        return names
    }
}
