import MarbleEnvironment
import MarbleFlight
import NIOCore

/// Creates one backup of a running cluster, and removes old ones.
package struct BackupJob: Sendable {
    package struct Result: Sendable {
        package let name: String
        package let manifest: BackupManifest
        /// The bytes that the location didn't have yet.
        package let newByteCount: UInt64
        /// The names of the removed backups.
        package let removed: [String]
    }

    private let location: BackupLocation
    private let source: BackupSource
    /// The maximum bytes per second; `nil` for no limit.
    package var byteRate: Int?
    /// How many of the newest backups are kept; `nil` for all.
    package var keptCount: Int?

    package init(from source: BackupSource, to location: BackupLocation) {
        self.source = source
        self.location = location
    }

    package func run(
        notice: @escaping BackupNotices, progress: @escaping @Sendable (TransferProgress) -> Void
    ) async throws -> Result {
        var outage = Outage(limit: BackupTransfer.patience, notice: notice)
        let status = try await outage.wait { try await source.status() }
        let endpoints = await source.nearestFirst(status.endpoints)
        let transfer = BackupTransfer(
            clusterID: status.clusterID, endpoints: endpoints, source: source, byteRate: byteRate,
            progress: progress)
        // A refused backup must not bind a new location to this cluster and key.
        let isNew = try await outage.wait { try location.isNew() }
        if isNew { try await transfer.checkAccepted() }
        let directory = try await outage.wait { try location.open(forBackupOf: status.clusterID) }
        // A separate step: opening the location again could recreate it.
        let lock = try await outage.wait { try directory.lock() }
        defer { lock.release() }
        try await outage.wait {
            try await LogFollower.check(LogArchive(directory), against: source, status)
        }
        if let nearest = endpoints.first, nearest != status.endpoint {
            notice("copying from \(nearest), which is nearer than \(status.endpoint)")
        }
        let (name, manifest, newByteCount) = try await transfer.run(into: directory)
        await record(at: status.endpoints, notice)
        do {
            for warning in try directory.pruningWarnings() { notice(warning) }
            let backups = try directory.backups()
            let expired = Self.expired(among: backups, created: name, keeping: keptCount)
            try directory.remove(expired)
            try directory.removeUnused()
            for backup in backups where !expired.contains(where: { $0.name == backup.name }) {
                guard case .failure(let error) = backup.content else { continue }
                notice(
                    "warning: no unused table files are removed while the backup \(backup.name) is unreadable: \(error.message)"
                )
            }
            return Result(
                name: name, manifest: manifest, newByteCount: newByteCount,
                removed: expired.map(\.name))
        } catch let error as FileSystemError {
            throw BackupError(
                .storage,
                "the backup \(name) is complete, but old backups or files were not removed: \(error.message)",
                cause: error)
        }
    }

    /// The backups that are older than the newest `count`. An unreadable backup does not count, so it never displaces a good one.
    ///
    /// - Parameter created: is always kept. Names sort by this machine's clock, which may have been set back.
    static func expired(
        among backups: [StoredBackup], created: String, keeping count: Int?
    ) -> [StoredBackup] {
        guard let count else { return [] }
        var others = backups.filter { $0.name != created }
        var keptCount = 1
        while keptCount < count, let newest = others.popLast() {
            if newest.manifest != nil { keptCount += 1 }
        }
        return others
    }

    /// Updates the nodes' metric of the last backup.
    private func record(at endpoints: [String], _ notice: BackupNotices) async {
        var failure: (any Error)?
        for result in await source.broadcast("record_backup", ByteBuffer(), to: endpoints).values {
            guard case .failure(let error) = result else { return }
            // Earlier releases have no such metric.
            if (error as? FlightError)?.code != .unimplemented { failure = error }
        }
        if let failure {
            notice("the backup is complete, but no node recorded it in its metrics: \(failure)")
        }
    }
}
