import MarbleRaft
import Synchronization

/// Why this node doesn't know the rows of a table (`docs/internals/repair.md`). It isn't replicated, and no snapshot
/// stores it.
final class TableFailure: Sendable {
    /// What the entries since the failure have left open.
    struct Doubts {
        /// Whether an `ALTER` or a truncation may have had another outcome on other nodes.
        var isDefinitionUnknown: Bool = false
        /// The streams with a batch that other nodes may have rejected.
        var streamIDs: Set<UInt64> = []
        /// Whether the stand-in's memtable has the size that it has on other nodes.
        var isSizeExact: Bool = true
        /// The most that it has there, in bytes; nil if it may be full.
        var memtableByteCountMax: Int? = 0
        /// The most that the mean row size of its journal is there, in bytes; nil if that is unknown.
        var rowByteCountMax: Int? = 0
        /// The first entry that has changed something else, although the table could have rejected it.
        private(set) var firstAssumedIndex: RaftIndex?
        /// The tables and positions that such entries have changed, as a report names them.
        private(set) var assumedNames: Set<String> = []

        mutating func addToMemtable(_ byteCount: Int) {
            memtableByteCountMax = memtableByteCountMax.map { $0 + byteCount }
        }

        mutating func noteRow(byteCount: Int) {
            rowByteCountMax = rowByteCountMax.map { max($0, byteCount) }
        }

        mutating func assume(_ index: RaftIndex, changing names: [String]) {
            firstAssumedIndex = firstAssumedIndex ?? index
            assumedNames.formUnion(names)
        }
    }

    /// The lost file that the node needed.
    let file: String
    /// Whether the file is another table's, on whose rows a write to this one depended.
    let isIndirect: Bool
    private let currentDoubts: Mutex<Doubts> = Mutex(Doubts())

    static let remedy: String = "restore the table from a backup, or drop it"

    static func remedy(for view: MaterializedView) -> String {
        let recreation = "drop the view, and create it again"
        guard view.freeze != nil else { return recreation }
        return
            "copy the file from a backup (see docs/operations/troubleshooting.md); otherwise \(recreation), which loses the frozen buckets whose source rows are gone"
    }

    init(file: String, isIndirect: Bool = false) {
        self.file = file
        self.isIndirect = isIndirect
    }

    var doubts: Doubts { currentDoubts.withLock { $0 } }

    func change(_ body: (inout Doubts) -> Void) { currentDoubts.withLock { body(&$0) } }

    /// A clause that names no other table, because the caller may not be allowed to see it.
    var cause: String {
        let subject: String =
            isIndirect
            ? "a write to it depended on another table, whose file \(file)" : "its file \(file)"
        return "\(subject) is damaged or missing, and no intact copy was found"
    }

    func error(for table: Table) -> DatabaseError {
        let message: String =
            table.isJournalSegment
            ? "the table's change journal is unavailable, because \(cause); run marble doctor for the remedy"
            : "table \"\(table.name)\" is unavailable, because \(cause); \(Self.remedy)"
        return DatabaseError(.dataLoss, message, reason: .tableDamaged)
    }

    /// The same, with the name and the remedy of a materialized view if the table belongs to one.
    func error(for table: Table, among views: MaterializedViews) -> DatabaseError {
        guard let view = views.owner(of: table.name) else { return error(for: table) }
        let state: String = table.name == view.table ? "is unavailable" : "has lost its state"
        return DatabaseError(
            .dataLoss,
            "materialized view \"\(view.name)\" \(state), because \(cause); \(Self.remedy(for: view))",
            reason: .tableDamaged)
    }

    /// The outcome of a command that is in the log, and that a node with an intact file would apply.
    func outcome(for table: Table) -> DatabaseError {
        var refusal: DatabaseError = error(for: table)
        refusal.message += ". This change takes effect only if the file is repaired"
        return refusal
    }

    /// The outcome of a transaction that has changed other tables, although this one could have rejected it.
    var assumedOutcome: DatabaseError {
        DatabaseError(
            .dataLoss,
            """
            the transaction couldn't be checked against one of its tables, because \(cause). Its \
            other changes have taken effect, so don't repeat them; run marble doctor for the remedy
            """,
            reason: .tableDamaged)
    }
}

extension Table {
    /// Throws `tableDamaged` if the table has failed. Readers call it after they have captured the rows.
    func checkIntact() throws(DatabaseError) {
        if let failure { throw failure.error(for: self) }
    }
}

extension SharedCatalog {
    /// The error of the oldest table that has failed on this node; nil if none has.
    package var firstFailure: DatabaseError? {
        let catalog: Catalog = current
        guard !catalog.failures.isEmpty,
            let table = catalog.sortedByID.first(where: { $0.failure != nil })
        else { return nil }
        return table.failure?.error(for: table, among: catalog.views)
    }

    /// The error of a view whose rows or intermediate results this node has lost; nil if it has them.
    package func failure(of view: MaterializedView) -> DatabaseError? {
        withLock { catalog -> DatabaseError? in
            for name in view.ownTables {
                guard let table = catalog.byName[name], let failure = table.failure else {
                    continue
                }
                return failure.error(for: table, among: catalog.views)
            }
            return nil
        }
    }
}

extension DatabaseCapture {
    /// Throws `tableDamaged` if a table has failed, because a snapshot would make its loss permanent.
    func checkIntact() throws(DatabaseError) {
        for captured in tables { try captured.table.checkIntact() }
    }
}
