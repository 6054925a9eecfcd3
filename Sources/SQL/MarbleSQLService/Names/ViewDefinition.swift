internal import Foundation
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// What the catalog stores of a view, as JSON (`docs/formats/commands.md`).
struct ViewDefinition: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case query = "query"
        case aliases = "aliases"
        case columns = "columns"
        case schema = "schema"
        case sources = "sources"
        case digest = "digest"
    }

    struct Column: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case name = "name"
            case type = "type"
        }

        var name: String
        /// As `DESCRIBE` shows it.
        var type: String
    }

    /// As the client has written it.
    var query: String
    /// The names that `CREATE VIEW` gave to the first columns.
    var aliases: [String]
    /// The columns when the view was created. A query sees those that the tables give it now.
    var columns: [Column]
    /// The same as an encapsulated Arrow schema.
    var schema: Data
    /// The stored names of the tables and views that it read then, at any depth.
    var sources: [String]
    /// While `ViewBinder.digest` of the sources is the same, so are the columns.
    var digest: String

    /// The view to query. DuckDB's versions name an expression without an alias differently, so the columns get their stored
    /// names, unless the query may now have other columns.
    func view(named name: String, hasSameSources: @autoclosure () -> Bool) -> SQLView {
        let names: [String] = columns.map(\.name)
        let hasExpressions: Bool = !names.joined().allSatisfy {
            $0.isLetter || $0.isNumber || $0 == "_"
        }
        var view = SQLView(name: name, aliases: aliases, query: query)
        if hasExpressions, SQLColumnUse.listsAllColumns(view.text) || hasSameSources() {
            view.aliases = names
        }
        return view
    }

    /// The view with this definition and a stored name.
    func object(named name: String) throws(FlightError) -> CatalogObject {
        CatalogObject(
            kind: .view, name: name, definition: String(buffer: try ByteBuffer(json: self)))
    }
}

extension ViewDefinition {
    init(_ view: CatalogObject) throws(FlightError) {
        self = try ByteBuffer(string: view.definition).decoded(Self.self)
    }
}
