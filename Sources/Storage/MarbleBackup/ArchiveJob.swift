package import MarbleRaft

/// Archives a cluster's log beside its backups until it is stopped.
package struct ArchiveJob: Sendable {
    private let location: BackupLocation
    private let source: BackupSource
    /// How long fetched entries may wait before they are written.
    private let writeInterval: Duration

    package init(from source: BackupSource, to location: BackupLocation, writeInterval: Duration) {
        self.source = source
        self.location = location
        self.writeInterval = writeInterval
    }

    /// - Parameter began: receives the cluster ID and the first index to archive, once a node and the store are available.
    /// - Returns: the last archived index.
    /// - Throws: `CancellationError` if it is stopped before it began; `dataLoss` if entries after the newest backup are missing.
    package func run(
        isStopping: @Sendable () -> Bool, notice: @escaping BackupNotices,
        began: (String, RaftIndex) throws -> Void
    ) async throws -> RaftIndex {
        var outage = Outage(notice: notice)
        var status = try await outage.wait(isStopping: isStopping) { try await source.status() }
        var nextStatus = status
        let (archive, newest, lastIndex, anchor) = try await outage.wait(isStopping: isStopping) {
            let directory: BackupDirectory
            do {
                directory = try location.open(forLogOf: status.clusterID)
            } catch  where Outage.isTransient(error) {
                // The first backup may begin at any time from now on, so its entry is at least this commit index.
                status = nextStatus
                nextStatus = try await source.status()
                throw error
            }
            let archive = LogArchive(directory)
            let newest = try directory.backups().compactMap(\.manifest).last
            let lastIndex = try archive.lastIndex()
            let anchor = try lastIndex == nil ? newest.map { LogAnchor($0) } : archive.anchor()
            return (archive, newest?.index, lastIndex, anchor)
        }
        if newest == nil {
            notice(
                "there is no complete backup yet; run marble backup, or the log cannot be restored")
        }
        let next = (lastIndex ?? newest ?? status.commitIndex) + 1
        try began(status.clusterID, next)
        let follower = LogFollower(
            archive, source, status, from: next, after: anchor, notice: notice)
        return try await follower.run(writeInterval: writeInterval, isStopping: isStopping)
    }
}
