/// Translates a statement from PostgreSQL's dialect into DuckDB's (`docs/internals/postgresql-dialect.md`).
package struct PostgresTranslation: Sendable {
    package enum Mode: Sendable {
        /// The statement gets PostgreSQL's meaning, or is refused.
        case whole
        /// The statement keeps DuckDB's meaning, and only what DuckDB would refuse is translated.
        case additions
    }

    package private(set) var text: String
    /// Whether the text may be wrong if a column's type has changed meanwhile.
    package private(set) var usesTypes: Bool = false
    /// These columns of the result have the type `json`, and not `jsonb`.
    package private(set) var jsonColumns: [Int] = []

    /// Estimates the memory of a translation.
    package static func byteCount(toTranslate written: String, mode: Mode) -> Int {
        (mode == .additions && !Additions.mayApply(to: written) ? 1 : 24)
            * written.utf8.count
    }

    /// - Parameter parameterTypes: those that the client has declared.
    package init(
        _ written: String, mode: Mode, parameterTypes: [ValueType], catalog: any DialectCatalog
    ) throws(DialectError) {
        text = written
        guard mode == .whole || Additions.mayApply(to: written), written.utf8.count < Int32.max,
            case let tokens = Tokens(written), tokens.isWellFormed
        else { return }
        func attempt(_ mode: Mode, isRepeated: Bool = false) -> Attempt {
            let cursor = Cursor(
                tokens, mode: mode, catalog: catalog, parameterTypes: parameterTypes,
                isRepeated: isRepeated)
            let result = Result {
                let columns: [OutputColumn]? = try Self.readStatement(on: cursor)
                try cursor.spend()
                return columns ?? []
            }
            return (cursor, result)
        }
        var (cursor, result): Attempt = attempt(mode)
        if cursor.isWhole, cursor.readsCatalog {
            // A later pass gives PostgreSQL's meaning to the queries on its catalog alone.
            (cursor, result) = attempt(.additions)
            if cursor.readsTables { (cursor, result) = attempt(.whole, isRepeated: true) }
        }
        if !cursor.isWhole, cursor.lacksTypes {
            (cursor, result) = attempt(.additions, isRepeated: true)
        }
        switch result {
        case .success(let columns):
            if cursor.draft.isEdited { text = cursor.draft.text(tokens.all.indices) }
            usesTypes = cursor.usesTypes
            jsonColumns = columns.indices.filter { columns[$0].type.base == .json }
        case .failure(let error):
            // In the default dialect, the statement may have DuckDB's own syntax.
            if cursor.isWhole, let error = error as? DialectError { throw error }
        }
    }

    private typealias Attempt = (cursor: Cursor, result: Result<[OutputColumn], any Error>)

    /// Returns the columns of the result, if they are known.
    private static func readStatement(on cursor: Cursor) throws -> [OutputColumn]? {
        if cursor.take("explain") {
            if cursor.key == "(", !cursor.beginsQuery(at: cursor.position + 1) { cursor.skip() }
            while cursor.take("analyze") || cursor.take("analyse") || cursor.take("verbose") {}
            _ = try cursor.nested { try readStatement(on: cursor) }
            return nil
        }
        let queries = QueryReader(cursor: cursor, outer: nil)
        let columns: [OutputColumn]?
        switch verb(on: cursor) {
        case "select", "values", "table", "(":
            columns = try queries.read(namesColumns: true)
            // DuckDB takes a bare null for an integer.
            guard cursor.isWhole, columns?.allSatisfy({ $0.sources.count == 1 }) == true else {
                break
            }
            for case let value? in (columns ?? []).map(\.sources.first) {
                guard case .null = value.form, value.type.is(.unknown) else { continue }
                cursor.commit(try Conversions(cursor: cursor).implicit(value, to: .text))
            }
        case "insert", "update", "delete", "merge":
            columns = try ChangeReader(cursor: cursor, scope: queries.readCommonTables()).read()
        case "create", "alter":
            try DefinitionReader(cursor: cursor).read()
            return nil
        default: return nil
        }
        guard cursor.isAtEnd else { throw cursor.unexpected }
        return columns
    }

    /// Returns the first word after any common tables.
    private static func verb(on cursor: Cursor) -> String {
        guard cursor.key == "with" else { return cursor.key }
        let start: Int = cursor.position
        defer { cursor.position = start }
        cursor.skip(to: ["select", "insert", "update", "delete", "merge"])
        return cursor.isAtClose ? "select" : cursor.key
    }
}
