import MarbleJSON
import Synchronization

/// The current catalog. The state machines change it, and any thread may read it.
final class SharedCatalog: Sendable {
    private let catalog = Mutex(Catalog())

    var current: Catalog { catalog.withLock { $0 } }

    /// Reads or changes the catalog in one step.
    func withLock<Result: Sendable>(_ body: (inout Catalog) -> Result) -> Result {
        catalog.withLock { body(&$0) }
    }

    /// Throws `notFound`.
    func find(_ name: String) throws(DatabaseError) -> Table { try current.find(name) }
}

extension Catalog {
    /// Throws `notFound`.
    func find(_ name: String) throws(DatabaseError) -> Table {
        guard let table = try table(named: name) else { throw Self.noTable(JSONValue.quoted(name)) }
        return table
    }

    static func noTable(_ name: String) -> DatabaseError {
        DatabaseError(
            .notFound,
            """
            there is no table \(name); create it with the action create_table or by \
            writing to it, or call list_flights to see the existing tables
            """, reason: .tableNotFound)
    }
}
