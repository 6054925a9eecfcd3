internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL
internal import NIOCore

/// What the catalog stores of a view, as JSON (`docs/formats/commands.md`).
struct ViewDefinition: Codable, Sendable {
    struct Column: Codable, Sendable {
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

    func arrowSchema() throws -> ArrowSchema {
        try ArrowIPC.decodeEncapsulatedSchema(ArrowBuffer(ByteBuffer(bytes: schema)))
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
