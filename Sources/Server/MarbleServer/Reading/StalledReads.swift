internal import Logging
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Finds the reads whose clients have stopped reading, and cancels them once they keep obsolete files on the disk.
final class StalledReads: Sendable {
    /// What the last review has found.
    struct Status: Sendable {
        var files = RetiredFiles.Usage()
        var stalledCount: Int = 0
        /// Since the node started.
        var cancelledCount: Int = 0
    }

    private struct Read {
        let client: SocketAddress?
        let blockedWrite: @Sendable () -> Int?
        let cancel: @Sendable () -> Void
        /// The write that was blocked at the last review, and since when.
        var blocked: (write: Int, since: Duration)?
    }

    /// A read that is blocked for so long counts as stalled.
    private static let stallTime = Duration.seconds(3)

    private let began: Instant = .now
    private let reads = NIOLockedValueBox<[ObjectIdentifier: Read]>([:])
    private let latest = NIOLockedValueBox(Status())

    var status: Status { latest.withLockedValue { $0 } }

    /// Watches a call while `body` runs.
    func watching(_ writer: FlightWriter<FlightData>, _ body: () async throws -> Void)
        async rethrows
    {
        let id = ObjectIdentifier(writer.stream)
        let read = Read(
            client: writer.stream.remoteAddress, blockedWrite: { writer.blockedWrite },
            cancel: { writer.stream.cancel() })
        reads.withLockedValue { $0[id] = read }
        defer { resume(id) }
        try await body()
    }

    /// Counts a read as blocked until `resume`.
    func pause(
        _ id: ObjectIdentifier, client: SocketAddress?, cancel: @escaping @Sendable () -> Void
    ) {
        reads.withLockedValue { $0[id] = Read(client: client, blockedWrite: { 0 }, cancel: cancel) }
    }

    func resume(_ id: ObjectIdentifier) { _ = reads.withLockedValue { $0.removeValue(forKey: id) } }

    /// To be called regularly.
    ///
    /// - Parameters:
    ///   - connections: those of PostgreSQL's clients that are blocked, and for how long.
    ///   - timeout: for how long a read may be blocked while readers hold obsolete files; zero for no limit.
    func review(
        _ retired: inout RetiredFiles, on node: NodeContext,
        connections: [(channel: any Channel, time: Duration)], timeout: Duration
    ) {
        let uptime: Duration = .now - began
        let files: RetiredFiles.Usage = node.database.measure(&retired, uptime: uptime)
        let blocked: [(id: ObjectIdentifier, time: Duration)] = reads.withLockedValue { reads in
            for (id, read) in reads where read.blockedWrite() != read.blocked?.write {
                reads[id]?.blocked = read.blockedWrite().map { ($0, uptime) }
            }
            return reads.compactMap { id, read in
                read.blocked.map { (id, uptime - $0.since) }
            }
        }
        let isOverdue: Bool = timeout > .zero && files.readAge >= timeout
        var cancelled = blocked.filter { isOverdue && $0.time >= timeout }.compactMap { read in
            reads.withLockedValue { $0.removeValue(forKey: read.id) }
        }
        for (channel, time) in connections where isOverdue && time >= timeout {
            cancelled.append(
                Read(
                    client: channel.remoteAddress, blockedWrite: { 0 },
                    cancel: { channel.close(promise: nil) }))
        }
        for read in cancelled {
            read.cancel()
            node.logger.warning(
                "cancelled a read whose client stopped reading for longer than stalled_read_timeout_ms, to free obsolete table files",
                metadata: [
                    "client": "\(read.client?.description ?? "unknown")",
                    "bytes": "\(files.readByteCount)",
                ])
        }
        latest.withLockedValue { status in
            status.files = files
            status.stalledCount = (blocked.map(\.time) + connections.map(\.time)).count {
                $0 >= Self.stallTime
            }
            status.cancelledCount += cancelled.count
        }
    }
}
