package import MarbleArrow

/// The columns and struct fields of a table that DuckDB would take for others.
///
/// Of names that differ only in case, DuckDB finds the first. A later column gets a suffix, which can in turn hide a third one.
package struct HiddenNames {
    private struct Hidden {
        /// The column or field that DuckDB finds instead.
        var found: String
        /// For a column, the name that SQL has for it.
        var alias: String = ""
        /// For a field, the `sqlKey`s of the column and the fields that contain it.
        var path: [[UInt8]] = []
    }

    private let table: String
    private let schema: ArrowSchema
    /// Both are by `sqlKey`.
    private var columns: [[UInt8]: Hidden] = [:]
    private var fields: [[UInt8]: [Hidden]] = [:]

    /// These take the name of a field as a string.
    private static let extractors: Set<String> = [
        "struct_extract", "array_extract", "union_extract",
    ]

    private static let fieldRemedy: String = "read such a field as to_json(column)->>'name'"

    /// Nil if the table has no such names.
    package init?(in schema: ArrowSchema, table: String) {
        self.table = table
        self.schema = schema
        var owners: [[UInt8]: String] = [:]
        for (field, alias) in zip(schema.fields, Self.columnNames(of: schema)) {
            let key = field.name.sqlKey
            if let found = owners[key], columns[key] == nil {
                columns[key] = Hidden(found: found, alias: alias)
            }
            owners[alias.sqlKey] = field.name
            if !field.type.children.isEmpty { addFields(of: field.type, path: [key]) }
        }
        if columns.isEmpty, fields.isEmpty { return nil }
    }

    /// The names of a table's columns in SQL.
    package static func columnNames(of schema: ArrowSchema) -> [String] {
        var keys: Set<[UInt8]> = []
        return schema.fields.map { field in
            var name = field.name
            var number = 0
            while !keys.insert(name.sqlKey).inserted {
                number += 1
                name = "\(field.name)_\(number)"
            }
            return name
        }
    }

    private mutating func addFields(of type: ArrowType, path: [[UInt8]]) {
        var first: [[UInt8]: String] = [:]
        for child in type.children {
            let key = child.name.sqlKey
            if let found = first[key] {
                fields[key, default: []].append(Hidden(found: found, path: path))
            } else {
                first[key] = child.name
            }
            addFields(of: child.type, path: path + [key])
        }
    }

    /// Why a text that may use one of the names is refused; nil if it uses none.
    package func refusal(of text: SQLText) -> String? {
        let tokens = text.tokens
        let names = Set(text.names.map(\.sqlKey))
        let extracts = !Self.extractors.isDisjoint(with: text.calledFunctions)
        for position in tokens.tokens.indices {
            let isKey =
                tokens.isSymbol(position - 1, "[") && tokens.isSymbol(position + 1, "]")
                || extracts && tokens.isSymbol(position + 1, ")")
            let isMember = tokens.isSymbol(position + 1, ":") && !tokens.isSymbol(position + 2, ":")
            let identifier = tokens.name(position)
            guard let name = identifier ?? (isKey || isMember ? tokens.string(position) : nil)
            else { continue }
            if identifier != nil || isKey, let hidden = columns[name.sqlKey], name != hidden.found {
                return
                    "SQL can't distinguish the columns \"\(hidden.found)\" and \"\(name)\" of table \"\(table)\", and would resolve \(name) to \"\(hidden.found)\"; SQL lists the later column as \"\(hidden.alias)\", so rename it by that name, or with the action alter_table"
            }
            for hidden in fields[name.sqlKey] ?? [] where name != hidden.found {
                guard
                    identifier == nil || isMember
                        || mayBeField(at: position, of: tokens, hidden, among: names)
                else { continue }
                return
                    "SQL can't distinguish the struct fields \"\(hidden.found)\" and \"\(name)\" in table \"\(table)\", and would resolve \(name) to \"\(hidden.found)\"; \(Self.fieldRemedy)"
            }
        }
        let expanded = fields.values.joined().filter { mayExpand($0, tokens, among: names) }
        return expanded.map(\.found).min().map {
            "SQL can't expand a struct in table \"\(table)\", because another field differs from \"\($0)\" only in case, and would get its value; \(Self.fieldRemedy)"
        }
    }

    /// Whether a text selects a struct's fields by a star or by their positions, which DuckDB turns into their names.
    private func mayExpand(_ hidden: Hidden, _ tokens: SQLTokens, among names: Set<[UInt8]>) -> Bool
    {
        guard names.contains(hidden.path[0]) else { return false }
        if names.contains("struct_extract_at".sqlKey) { return true }
        let positions = tokens.tokens.indices
        let unnests = positions.filter { tokens.isWord($0, "UNNEST") }
        let stars = positions.filter { tokens.isSymbol($0, ".") && tokens.isSymbol($0 + 1, "*") }
        let operands =
            unnests.map { tokens.dottedName(at: $0 + 2)?.0.last }
            + stars.map { tokens.name($0 - 1) }
        if operands.contains(where: { $0?.sqlKey == hidden.path.last }) { return true }
        // A nested struct takes two steps, or a recursive one.
        let isRecursive = names.contains("recursive".sqlKey) || names.contains("max_depth".sqlKey)
        return hidden.path.count > 1 && !unnests.isEmpty && (operands.count > 1 || isRecursive)
    }

    /// False for an identifier that is an alias, or one of the table's columns.
    private func mayBeField(
        at position: Int, of tokens: SQLTokens, _ hidden: Hidden, among names: Set<[UInt8]>
    ) -> Bool {
        let isColumn = tokens.name(position).flatMap(schema.index(of:)) != nil
        if tokens.isSymbol(position - 1, ".") {
            return !isColumn
                || tokens.name(position - 2).map { hidden.path.contains($0.sqlKey) } ?? true
        }
        guard names.contains(hidden.path[0]), !tokens.isWord(position - 1, "AS") else {
            return false
        }
        // A field loses its qualifier only where the struct is expanded or cast.
        return names.contains("unnest".sqlKey) || names.contains("struct".sqlKey)
            || tokens.tokens.indices.contains {
                tokens.isSymbol($0, ".") && tokens.isSymbol($0 + 1, "*")
            }
    }
}
