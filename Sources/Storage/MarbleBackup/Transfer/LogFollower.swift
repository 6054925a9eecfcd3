import Foundation
import MarbleArrow
import MarbleCluster
import MarbleEnvironment
import MarbleFlight
import MarbleJSON
import NIOCore

/// Continuously fetches the committed entries of a cluster's log, and writes them to an archive.
final class LogFollower {
    /// One request for entries.
    private struct Fetch {
        var endpoint: String
        /// The oldest entry that the node had before the request.
        var firstIndex: RaftIndex?
        var end: RaftIndex
        /// All entries up to `end` were committed by `time`, and none by `earliestTime`.
        var time: Date
        var earliestTime: Date
    }

    private let archive: LogArchive
    private let source: BackupSource
    private let clusterID: String
    private let lease: LogLease
    private let notice: BackupNotices
    private let thread = BlockingThread(name: "marble-archive")
    /// The node that is queried comes first.
    private var endpoints: [String]
    private var next: RaftIndex
    /// The entry before `next`, which shows whether the log is still the same.
    private var last: LogAnchor?
    private var waiting: [ArchivedEntry] = []
    private var waitingByteCount = 0
    private var lastWrite = ContinuousClock.now
    /// When the last complete fetch began. It isn't known when an earlier process fetched.
    private var lastCheck = (time: Date(timeIntervalSince1970: 0), instant: ContinuousClock.now)
    /// The gaps after the newest backup; `nil` while they have to be determined.
    private var openGaps: [LogArchive.Gap]?

    /// The columns of the system flight `log` that are archived.
    private static let schema = ArrowSchema([
        ArrowField("index", .uint64), ArrowField("term", .uint64), ArrowField("kind", .utf8),
        ArrowField("payload", .largeBinary),
    ])
    /// The payload bytes of a full segment.
    private static let segmentByteCount = 16 << 20
    private static let pause = Duration.seconds(1)
    /// A partitioned node may consider itself the leader for this long.
    private static let leaderPatience = Duration.seconds(5)

    /// - Parameters:
    ///   - next: the first entry to fetch.
    ///   - last: the entry before it, if the location has it.
    init(
        _ archive: LogArchive, _ source: BackupSource, _ status: BackupSource.Status,
        from next: RaftIndex, after last: LogAnchor?, notice: @escaping BackupNotices
    ) {
        self.archive = archive
        self.source = source
        self.next = next
        self.last = last
        self.notice = notice
        clusterID = status.clusterID
        endpoints = status.endpoints
        lease = LogLease(
            source, for: archive.directory,
            LogLease.Report(endpoints: status.endpoints, archivedIndex: next - 1), notice: notice)
    }

    /// Fails if the archive's last entry differs from the cluster's, provided that the cluster still has it.
    static func check(
        _ archive: LogArchive, against source: BackupSource, _ status: BackupSource.Status
    ) async throws {
        guard let last = try archive.anchor() else { return }
        let follower = LogFollower(archive, source, status, from: last.index + 1, after: last) {
            _ in
        }
        var others = status.endpoints.dropFirst()
        while true {
            do {
                _ = try await follower.fetch(through: last.index)
                return
            } catch let error as BackupError where error.code == .unreachable && !others.isEmpty {
                follower.prefer(others.removeFirst())
            }
        }
    }

    /// Archives entries until `isStopping` is true, and then fetches and writes once more.
    ///
    /// - Returns: the last archived entry.
    /// - Throws: `dataLoss` if entries after the newest backup are missing.
    func run(writeInterval: Duration, isStopping: @Sendable () -> Bool) async throws -> RaftIndex {
        let renewal = Task { [lease] in await lease.keep() }
        defer { renewal.cancel() }
        do {
            try await follow(writeInterval: writeInterval, isStopping: isStopping)
        } catch let error as BackupError {
            // The fetched entries were committed. After a rollback, the cluster no longer has them.
            try await write()
            throw error
        }
        try await write()
        try await findOpenGaps()
        if let gap = openGaps?.first {
            throw BackupError(
                .dataLoss,
                "the log is archived up to entry \(next - 1), but entries \(gap.entries.lowerBound) to \(gap.entries.upperBound) are missing; run marble backup so that later points in time can be restored"
            )
        }
        return next - 1
    }

    private func follow(writeInterval: Duration, isStopping: @Sendable () -> Bool) async throws {
        var (nodes, store) = (Outage(notice: notice), Outage(notice: notice))
        // The failed requests since the last successful one, at most one per node.
        var failures: [BackupError] = []
        while !Task.isCancelled {
            let isLast = isStopping()
            do {
                // While the store doesn't accept entries, the nodes retain the following ones.
                if waitingByteCount < Self.segmentByteCount {
                    for _ in endpoints { if try await fetch() { break } }
                    nodes.end()
                    failures = []
                }
            } catch  where Task.isCancelled {
                break
            } catch let error as BackupError where error.code == .unreachable {
                failures.append(error)
                if failures.count >= endpoints.count {
                    // Retrying cannot fix a rejection, such as that of a revoked token.
                    if let rejection = failures.first(where: { !Outage.isTransient($0) }) {
                        throw rejection
                    }
                    failures = []
                }
                try nodes.note(error)
                endpoints.append(endpoints.removeFirst())
            } catch let error as FileSystemError where Outage.isTransient(error) {
                try store.note(error)
            }
            if isLast { break }
            if ContinuousClock.now - lastWrite >= writeInterval {
                do {
                    try await write()
                    try await findOpenGaps()
                    store.end()
                } catch  where Outage.isTransient(error) {
                    try store.note(error)
                }
            }
            for _ in 0..<10 where !isStopping() { try? await Task.sleep(for: Self.pause / 10) }
        }
    }

    private func prefer(_ endpoint: String) {
        endpoints = [endpoint] + endpoints.filter { $0 != endpoint }
    }

    /// Fetches the entries that are committed by now.
    ///
    /// - Parameter limit: the last entry to fetch.
    /// - Returns: false if the fetch should be repeated, because this node lacks entries that another one may have.
    private func fetch(through limit: RaftIndex = .max) async throws -> Bool {
        let began = (time: Date(), instant: ContinuousClock.now)
        let best = lease.bestNode(having: next)
        let status = try await source.status(of: endpoints[0])
        let fetch = Fetch(
            endpoint: status.endpoint, firstIndex: status.firstIndex,
            end: min(status.commitIndex, limit), time: Date(),
            earliestTime: lastCheck.time)
        guard status.clusterID == clusterID else {
            throw BackupError(
                .failedPrecondition,
                "\(status.endpoint) now belongs to another cluster, \"\(status.clusterID)\"; specify nodes of \"\(clusterID)\" with --endpoint"
            )
        }
        endpoints = status.endpoints
        lease.update { $0.endpoints = status.endpoints }
        if let last, status.lacks(last.index) {
            try await Task.sleep(for: Self.leaderPatience)
            if try await source.status(of: status.endpoint).lacks(last.index) {
                throw otherLog(last)
            }
            return true
        }
        // A node that is partitioned or stalled still answers, but its commit index falls behind.
        if let best, best.endpoint != status.endpoint, best.commitIndex > status.commitIndex {
            prefer(best.endpoint)
            return false
        }
        if limit >= next, status.firstIndex ?? 0 > next {
            await lease.renew()
            if let other = lease.bestNode(having: next), other.endpoint != status.endpoint {
                prefer(other.endpoint)
                return false
            }
        }
        if fetch.end >= min(next, limit), try await !read(fetch) {
            return false
        }
        lastCheck = began
        return true
    }

    /// - Returns: false if the node did not return all entries, because it has discarded some.
    private func read(_ fetch: Fetch) async throws -> Bool {
        let first = last?.index ?? next
        let ticket = JSONWriter.object { writer in
            writer.member("system", "log")
            writer.member("from", first)
            writer.member("limit", fetch.end - first + 1)
            writer.key("columns")
            writer.array(Self.schema.fields) { $0.value($1.name) }
        }
        do {
            return try await source.call(fetch.endpoint) { client in
                for try await batch in try await client.doGet(FlightTicket(ticket)).batches {
                    guard try await take(batch, fetch) else { return false }
                }
                return next > fetch.end
            }
        } catch let error as FlightError {
            throw BackupError(error, at: fetch.endpoint)
        }
    }

    private func take(_ batch: ArrowRecordBatch, _ fetch: Fetch) async throws -> Bool {
        guard batch.schema.hasSameTypes(as: Self.schema) else { throw BackupSource.misunderstood }
        let columns = batch.columns
        for row in 0..<batch.rowCount {
            let entry = ArchivedEntry(
                index: columns[0].uint64(at: row), term: columns[1].uint64(at: row),
                time: fetch.time, earliestTime: fetch.earliestTime,
                isCommand: columns[2].string(at: row) != "noop",
                payload: columns[3].withBytes(at: row) { ByteBuffer(bytes: $0) })
            if let last, last.conflicts(with: entry) { throw otherLog(last) }
            guard entry.index >= next, entry.index <= fetch.end else { continue }
            if entry.index > next {
                guard try await isGapFinal(fetch) else { return false }
                try await write()
                openGaps = nil
                notice(
                    "entries \(next) to \(entry.index - 1) are missing from the archive, because the nodes have discarded them; unless a later backup exists, run marble backup so that later points in time can be restored"
                )
            }
            last = LogAnchor(entry)
            waiting.append(entry)
            waitingByteCount += entry.payload.readableBytes
            next = entry.index + 1
            if waitingByteCount >= Self.segmentByteCount { try await write() }
        }
        return true
    }

    /// Whether no other node can supply the entry `next`, which a response has skipped.
    private func isGapFinal(_ fetch: Fetch) async throws -> Bool {
        if fetch.firstIndex ?? .max > next { return true }
        // A node skips an entry that it still has only if no node has the entry's pieces.
        return try await source.status(of: fetch.endpoint).firstIndex ?? .max <= next
    }

    private func otherLog(_ last: LogAnchor) -> BackupError {
        BackupError(
            .failedPrecondition,
            "the cluster's log has diverged from \(archive.location) at or before entry \(last.index), as after a rollback to old data or marble recover; back up the cluster into a new location, and archive its log there"
        )
    }

    private func write() async throws {
        lastWrite = .now
        if !waiting.isEmpty {
            let (archive, entries) = (archive, waiting)
            try await thread.run { try archive.append(entries) }
            (waiting, waitingByteCount) = ([], 0)
        }
        lease.update { ($0.archivedIndex, $0.completeUntil) = (next - 1, lastCheck.instant) }
    }

    /// Lists the archive only at the start and while a gap is open, which the next backup closes.
    private func findOpenGaps() async throws {
        if openGaps?.isEmpty == true { return }
        let gaps = try await thread.run { [archive] in try archive.gaps() }.filter { !$0.isClosed }
        openGaps = gaps
        let count = gaps.reduce(0) { $0 + $1.entries.upperBound - $1.entries.lowerBound + 1 }
        lease.update { $0.missingCount = count }
    }
}

extension BackupSource.Status {
    /// Whether the node leads without an entry that was committed, which no leader of the same log can.
    fileprivate func lacks(_ index: RaftIndex) -> Bool { isLeader && lastIndex < index }
}
