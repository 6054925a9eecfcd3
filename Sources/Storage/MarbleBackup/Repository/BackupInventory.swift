/// Classifies the backups of a location. Each list is in the order of the names, oldest first.
///
/// A backup's own folder cannot show whether its manifest was lost or never written. A completed backup therefore also has a
/// completion record, which is stored elsewhere (`docs/formats/backup.md`).
struct BackupInventory {
    /// The backups that were completed, including those that have lost their manifest or their folder since.
    let complete: [BackupName]
    /// The backups that are running or were interrupted.
    let incomplete: [BackupName]
    /// The complete backups without a record, such as those of earlier releases.
    let unrecorded: [BackupName]
    /// The recorded backups whose folder is gone, and which are older than all complete folders. They don't count as lost,
    /// because earlier releases and scripts prune old backups without removing their records.
    let pruned: [BackupName]

    /// - Parameter hasManifest: is called only for the folders without a record.
    init(
        records: [BackupName], folders: [BackupName], hasManifest: (BackupName) throws -> Bool
    ) throws {
        let (recorded, present) = (Set(records.map(\.text)), Set(folders.map(\.text)))
        var (stored, unfinished): ([BackupName], [BackupName]) = ([], [])
        for name in folders.sorted() {
            if try recorded.contains(name.text) || hasManifest(name) {
                stored.append(name)
            } else {
                unfinished.append(name)
            }
        }
        let absent = records.filter { !present.contains($0.text) }.sorted()
        let prunedCount = stored.first.map { oldest in absent.count { $0 < oldest } } ?? 0
        complete = (stored + Array(absent.dropFirst(prunedCount))).sorted()
        incomplete = unfinished
        unrecorded = stored.filter { !recorded.contains($0.text) }
        pruned = Array(absent.prefix(prunedCount))
    }
}
