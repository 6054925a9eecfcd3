/// The stored names of the tables in the schema `marble`.
package enum SystemTableName {
    package static let schema: String = "marble"
    /// A table in `main` may be called `marble.x`, but no table's name has a control character.
    private static let prefix: String = "\(schema).\u{1F}"
    package static let activity: String = stored("activity")
    static let statements: String = stored("statements")

    static func stored(_ name: String) -> String { prefix + name.lowercased() }

    /// Whether a name such as `s` or `memory.s` is the schema's.
    package static func isSchema(_ parts: [String]) -> Bool {
        [[schema.sqlKey], [SQLSearchPath.catalogName.sqlKey, schema.sqlKey]].contains(
            parts.map(\.sqlKey))
    }

    /// Any stored name, as a client writes it.
    package static func shown(_ stored: String) -> String {
        name(ofStored: stored).map { "\(schema).\($0)" } ?? stored
    }

    /// The name within the schema; nil unless the stored name is that of a system table, which needn't exist.
    package static func name(ofStored stored: String) -> String? {
        stored.utf8.starts(with: prefix.utf8) ? String(stored.dropFirst(prefix.count)) : nil
    }
}
