import MarbleStore
import Synchronization

/// Describes the tables that lost files affect, each with its remedy, for the node's health and log.
package final class DamageReporter: Sendable {
    private struct State {
        var observer: (@Sendable (String) -> Void)?
        var announced: Set<String> = []
    }

    private let catalog: SharedCatalog
    private let files: DatabaseFiles?
    private let state: Mutex<State> = Mutex(State())

    init(_ catalog: SharedCatalog, files: DatabaseFiles?) {
        self.catalog = catalog
        self.files = files
    }

    /// One sentence for each affected table, in the order of their names. From any thread; cheap while no file is
    /// damaged.
    package var reports: [String] {
        guard let files, !files.directory.damaged.isEmpty else { return [] }
        let lost: Set<String> = files.directory.damaged.lost
        guard !lost.isEmpty else { return [] }
        let current: Catalog = catalog.current
        return current.byName.sorted { $0.key < $1.key }.compactMap { entry -> String? in
            let table: Table = entry.value
            if let failure = table.failure {
                return Self.report(failure, of: table, among: current.views)
            }
            if let file = Self.lostFile(of: table, among: lost) {
                let view: MaterializedView? = current.views.owner(of: table.name)
                let subject: String =
                    view.map { "materialized view \"\($0.name)\"" } ?? "table \"\(table.name)\""
                let lastResort: String = view.map(TableFailure.remedy(for:)) ?? TableFailure.remedy
                let remedy: String = files.isLost(file) ? lastResort : Self.replayRemedy
                return """
                    \(subject) is partly unreadable, because its file \(file) is \
                    damaged, and no intact copy was found; \(remedy)
                    """
            }
            let segments: [ChangeJournal.Segment] = current.journals[table.name]?.segments ?? []
            let journal: [Table] = segments.compactMap { current.byID[$0.tableID] }
            guard let file = journal.compactMap({ Self.lostFile(of: $0, among: lost) }).first else {
                return nil
            }
            let remedy: String = files.isLost(file) ? Self.journalRemedy : Self.replayRemedy
            return """
                the stored changes of table "\(table.name)" are unreadable, because their file \
                \(file) is damaged or missing, and no intact copy was found; \(remedy)
                """
        }
    }

    /// How many lost files no table needs any more. They need no remedy, because the next snapshot releases them.
    package var obsoleteFileCount: Int {
        guard let files, !files.directory.damaged.isEmpty else { return 0 }
        var obsolete: Set<String> = files.directory.damaged.lost
        let current: Catalog = catalog.current
        // A stand-in doesn't list the files of its table.
        guard current.failures.isEmpty else { return 0 }
        for table in current.all where !obsolete.isEmpty {
            obsolete.subtract(table.store.capture().neededFiles.map(\.name))
        }
        return obsolete.count
    }

    /// Has `body` called with each report when it first applies.
    package func observe(_ body: @escaping @Sendable (String) -> Void) {
        state.withLock { $0.observer = body }
    }

    /// Passes the new reports to the observer.
    func announce() {
        let current: [String] = reports
        let before: State = state.withLock { state in
            let before: State = state
            state.announced = Set(current)
            return before
        }
        for report in current where !before.announced.contains(report) { before.observer?(report) }
    }

    private static let replayRemedy: String = "restart the node to rebuild the file from the log"
    private static let journalRemedy: String =
        "to discard them, remove the table's option keep_changes and its sinks, and drop its materialized views"

    private static func lostFile(of table: Table, among lost: Set<String>) -> String? {
        if let failure = table.failure { return failure.file }
        return table.store.capture().neededFiles.map(\.name).first { lost.contains($0) }
    }

    private static func report(
        _ failure: TableFailure, of table: Table, among views: MaterializedViews
    ) -> String {
        let error: DatabaseError = failure.error(for: table, among: views)
        let text: String =
            "\(error.message). Until then, this node makes no snapshots, so its log grows"
        let doubts: TableFailure.Doubts = failure.doubts
        guard let index = doubts.firstAssumedIndex else { return text }
        return """
            \(text). It can't tell whether this table rejected some writes from log index \
            \(index) on, so check these for wrong or missing changes: \
            \(doubts.assumedNames.sorted().joined(separator: ", "))
            """
    }
}
