internal import MarbleArrow

/// The table options that declare constraints, indexes and SQL types. Only the cluster enforces them.
struct TableRules {
    /// The key of each option in a schema's metadata, and what it declares.
    private static let options: [(key: String, subject: String, refusesRows: Bool)] = [
        ("marble.sql_types", "declared SQL types", true),
        ("marble.checks", "CHECK constraints", true),
        ("marble.unique", "UNIQUE constraints", true),
        ("marble.indexes", "indexes", false),
    ]

    /// The options that a new table doesn't inherit from an exported one. Retention, for example, would delete restored rows.
    private static let uninheritedOptions: [String] = [
        "retention", "keep_changes", "version_column", "add_columns", "compression",
    ]

    /// The remaining keys that the product sets in the metadata of a table or a table file.
    private static let otherKeys: [String] = [
        "primary_key", "primary_key_name", "partition_by", "group_commit", "retention_column",
        "keep_changes_bytes", "index",
    ]

    /// The entries that look like options, but are unknown. The cluster refuses a new table with a misspelled option.
    let unknownEntries: [ArrowMetadata.Entry]
    /// Only the entries of `options`.
    private(set) var metadata: ArrowMetadata = [:]
    /// Those of `uninheritedOptions` that the table or file has.
    let otherOptions: [String]

    /// The rules in the metadata of a table or an exported file.
    init(in schemaMetadata: ArrowMetadata = [:]) {
        otherOptions = Self.uninheritedOptions.filter { schemaMetadata["marble." + $0] != nil }
        let known: [String] =
            Self.options.map(\.key)
            + (Self.uninheritedOptions + Self.otherKeys).map { "marble." + $0 }
        unknownEntries = schemaMetadata.entries.filter {
            $0.key.lowercased().hasPrefix("marble") && !known.contains($0.key)
        }
        for option in Self.options {
            guard let text = schemaMetadata[option.key],
                !["[]", "false"].contains(text.lowercased())
            else { continue }
            metadata[option.key] = text
        }
    }

    /// The keys of `metadata`.
    var keys: [String] { Self.options.map(\.key).filter { metadata[$0] != nil } }

    /// What the options declare, for reports.
    var subjects: [String] { Self.options.filter { metadata[$0.key] != nil }.map(\.subject) }

    /// Those of `subjects` that can make a write fail.
    var enforcedSubjects: [String] {
        Self.options.filter { $0.refusesRows && metadata[$0.key] != nil }.map(\.subject)
    }
}

extension ArrowField {
    /// Whether a counter supplies the column's default, and written values don't advance that counter.
    var hasIndependentCounter: Bool {
        metadata["marble.advances_counter"] == nil
            && (metadata["marble.identity"] != nil
                || metadata["marble.default"]?.lowercased().contains("nextval(") == true)
    }

    /// Whether the cluster supplies a value when a write omits the column.
    var hasDefault: Bool {
        (metadata["marble.default"] ?? "null").lowercased() != "null"
            || metadata["marble.identity"] != nil || metadata["marble.generated"] != nil
    }
}
