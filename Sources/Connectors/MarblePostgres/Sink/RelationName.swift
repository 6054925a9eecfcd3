internal import MarbleConnector
internal import MarbleQuery

/// The exact name of a table in PostgreSQL.
struct RelationName: Sendable {
    /// Nil for the connection's current schema.
    var schema: String?
    var table: String

    /// The name as generated statements spell it.
    var sql: String { (schema.map { $0.identifier + "." } ?? "") + table.identifier }
}

extension RelationName {
    /// Reads `table` or `schema.table` without changing the case. Double quotes around a part protect its dots.
    init(_ text: String) throws {
        let part = /"((?:[^"]|"")+)"|[^.]+/.matchingSemantics(.unicodeScalar)
        let matches = text.matches(of: part)
        let parts = matches.map {
            $0.1.map { String($0.replacing("\"\"", with: "\"")) } ?? String($0.0)
        }
        guard let last = parts.last, parts.count <= 2,
            matches.map(\.0).joined(separator: ".") == text
        else {
            throw ConnectorError(
                "\(text.literal) is no table name for PostgreSQL; specify --target TABLE or --target SCHEMA.TABLE"
            )
        }
        if let long = parts.first(where: { !$0.fitsIdentifier }) {
            throw ConnectorError(
                "the name \(long.identifier) exceeds PostgreSQL's limit of 63 bytes; specify a shorter --target"
            )
        }
        self.init(schema: parts.dropLast().first, table: last)
    }
}

extension String {
    /// PostgreSQL silently truncates a longer name.
    var fitsIdentifier: Bool { (1...63).contains(utf8.count) && !utf8.contains(0) }

    /// A literal that means the same whatever `standard_conforming_strings` is.
    var escapedLiteral: String {
        "E"
            + String(
                decoding: literal.utf8.flatMap { $0 == 0x5C ? [$0, $0] : [$0] }, as: UTF8.self)
    }
}
