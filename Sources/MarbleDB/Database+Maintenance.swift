import MarbleRaft
import MarbleStore
import Synchronization

/// What is known from one maintenance to the next.
struct DatabaseMaintenance: Sendable {
    /// In seconds, as maintenance comes once in each.
    static let removalInterval = 10
    static let checkInterval = 60

    var count = 0
    var appliedIndex: RaftIndex = 0
    /// The state whose files all are needed.
    var tidyIndex: RaftIndex?
}

extension Database {
    package func maintain() -> Bool {
        guard let files else { return false }
        let hasJobs = !tablesWithJobs.withLock { $0.isEmpty }
        placeFiles()
        let hasEndedPins = releasePins()
        let index = lastApplied
        let (count, isQuiet) = maintenance.withLock { maintenance in
            if hasJobs { maintenance.tidyIndex = nil }
            let isQuiet =
                !hasJobs && maintenance.appliedIndex == index && maintenance.tidyIndex != index
            maintenance.appliedIndex = index
            maintenance.count += 1
            return (maintenance.count, isQuiet)
        }
        // Disks can damage what they gave before.
        let isCheckDue = count % DatabaseMaintenance.checkInterval == 0
        if isCheckDue { files.directory.beginCheckRound() }
        if isCheckDue || isQuiet { files.confirmLookups() }
        // What fails is tried again the next time.
        if count % DatabaseMaintenance.removalInterval == 0 {
            try? files.directory.restoreRemoved()
        }
        if hasEndedPins || count % DatabaseMaintenance.removalInterval == 0 { files.removeUnused() }
        guard isQuiet else { return false }
        let isTidy = files.namedFiles.isSubset(of: tableFiles.map(\.file.name))
        if isTidy { maintenance.withLock { $0.tidyIndex = index } }
        return !isTidy
    }
}
