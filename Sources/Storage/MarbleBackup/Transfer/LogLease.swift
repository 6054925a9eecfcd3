import MarbleFlight
import MarbleJSON
import MarbleRaft
import Synchronization

/// Makes all nodes retain the entries that aren't archived yet, and reports the archive's state for their metrics.
///
/// It is renewed independently of the archiver's loop, which can wait for a store for minutes.
final class LogLease: Sendable {
    struct Report: Sendable {
        var endpoints: [String]
        /// The last entry that is durable in the archive.
        var archivedIndex: RaftIndex
        /// All entries that were committed before this instant are in the archive.
        var completeUntil = ContinuousClock.now
        /// The entries that are missing after the newest backup.
        var missingCount: UInt64 = 0
    }

    /// A node's log at the last renewal.
    struct Extent: Sendable {
        var firstIndex: RaftIndex
        var commitIndex: RaftIndex
    }

    private static let renewalInterval = Duration.seconds(1)

    private let source: BackupSource
    private let id: String
    private let location: String
    private let notice: BackupNotices
    private let report: Mutex<Report>
    private let extents = Mutex<[String: Extent]>([:])
    /// The nodes whose refusal has been reported.
    private let refusing = Mutex<Set<String>>([])

    init(
        _ source: BackupSource, for directory: BackupDirectory, _ report: Report,
        notice: @escaping BackupNotices
    ) {
        self.source = source
        // Nodes accept at most 255 bytes.
        location = String(directory.store.location.unicodeScalars.suffix(63))
        id = directory.id ?? location
        self.report = Mutex(report)
        self.notice = notice
    }

    func update(_ change: (inout Report) -> Void) { report.withLock { change(&$0) } }

    /// Of the nodes that had the entry `index` at the last renewal, the one that had committed most.
    func bestNode(having index: RaftIndex) -> (endpoint: String, commitIndex: RaftIndex)? {
        extents.withLock { $0 }.filter { $0.value.firstIndex <= index }
            .max { $0.value.commitIndex < $1.value.commitIndex }
            .map { ($0.key, $0.value.commitIndex) }
    }

    /// Renews the lease until the task is cancelled.
    func keep() async {
        repeat { await renew() } while (try? await Task.sleep(for: Self.renewalInterval)) != nil
    }

    func renew() async {
        let current = report.withLock { $0 }
        let body = JSONWriter.object { writer in
            writer.member("archive", id)
            writer.member("location", location)
            writer.member("index", current.archivedIndex)
            writer.member(
                "lag_seconds", (ContinuousClock.now - current.completeUntil).components.seconds)
            writer.member("missing_entries", current.missingCount)
        }
        var found: [String: Extent] = [:]
        for (endpoint, result) in await source.broadcast("retain_log", body, to: current.endpoints)
        {
            switch result {
            case .success(let answer):
                guard let first = answer["first_index"]?.index,
                    let commit = answer["commit_index"]?.index
                else { continue }
                found[endpoint] = Extent(firstIndex: first, commitIndex: commit)
            case .failure(let error):
                guard let error = error as? FlightError,
                    error.code == .resourceExhausted || !Outage.isTransient(error),
                    refusing.withLock({ $0.insert(endpoint).inserted })
                else { continue }
                let cause = error.code == .unimplemented ? "upgrade the node" : error.message
                notice(
                    "\(endpoint) does not retain its log for this archive, so a burst of writes can cause a gap: \(cause)"
                )
            }
        }
        extents.withLock { [found] in $0 = found }
    }
}
