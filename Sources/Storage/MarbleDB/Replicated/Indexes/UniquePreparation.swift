import MarbleStore
package import NIOCore

/// Checks this node's rows against a `UNIQUE` constraint that a table is about to get, while the table is being written. Adding the
/// constraint then checks only what has changed since.
package struct UniquePreparation: Sendable {
    private let table: Table
    private let changed: Table
    private let storage: TableStorage
    /// The command `prepare_unique`, which has every replica do the same.
    package let command: ByteBuffer

    /// Checking so many rows delays other writes by a few milliseconds.
    static let promptRowCountMax: Int = 16_384
    /// Writers may be faster than the check.
    private static let passCountMax: Int = 8

    /// Nil unless the change adds a constraint that has to be checked.
    init?(_ change: OptionChange, ofTable id: UInt64, in catalog: Catalog, storage: TableStorage) {
        guard change.mayAddUnique, let table = catalog.byID[id],
            let changed = try? table.changingOptions(by: change),
            !changed.indexes.unique(beyond: table.indexes).isEmpty
        else { return nil }
        (self.table, self.changed, self.storage) = (table, changed, storage)
        command = CommandEncoder.setOptions(id: id, change, as: .prepareUnique)
    }

    /// Nil for any other command, and while a member doesn't know `prepare_unique`.
    package init?(for payload: ByteBuffer, in database: Database) {
        guard CommandFormat.operation(of: payload) == .setOptions,
            database.features.allow(.prepareUnique),
            case .setOptions(let id, let change)? = try? CommandDecoder.decode(payload)
        else { return nil }
        self.init(change, ofTable: id, in: database.catalog.current, storage: database.storage)
        // Without the command, the log stays readable for release 0.3.
        if !database.isDistributed(table: table.name),
            table.store.capture().rowCount < database.configuration.preparedUniqueRowCountMin
        {
            return nil
        }
    }

    /// Blocks until few rows are unchecked. Throws if there are duplicates.
    package func run() throws(DatabaseError) {
        for _ in 0..<Self.passCountMax {
            let rowCount: Int? = try UniqueChecker(changed, storage: storage)?.checkAdded(
                since: table, in: table.store.capture().byShard)
            if rowCount ?? 0 <= Self.promptRowCountMax { return }
        }
    }
}
