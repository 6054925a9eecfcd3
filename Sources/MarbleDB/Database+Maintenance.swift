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
    /// About how many bytes a snapshot needs to record which rows of the files are live.
    var livenessByteCount = 0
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
        if files.jobs.currentFailure != nil { cancelJobsOfDroppedTables() }
        if count % DatabaseMaintenance.removalInterval == 0 {
            let rowCount = tableFiles.reduce(0) { $0 + $1.file.rowCount }
            maintenance.withLock { $0.livenessByteCount = rowCount / 8 }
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

    /// On a full disk, their files would use the space that the next snapshot needs.
    private func cancelJobsOfDroppedTables() {
        let catalogs = [catalog.withLock { $0 }] + pins.withLock { $0.values.map(\.catalog) }
        files?.jobs.cancel { id in catalogs.allSatisfy { $0.byID[id] == nil } }
    }
}
