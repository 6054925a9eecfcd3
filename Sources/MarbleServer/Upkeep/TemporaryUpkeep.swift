internal import MarbleDB
internal import MarbleSQLService

/// Drops the temporary tables and views of sessions that have ended.
///
/// A node drops those of its own sessions within a second, also after a restart. It renews a lease in the catalog for each
/// session that lasts, so that any other node can drop the tables of a node that stays down.
struct TemporaryUpkeep {
    private struct Lease {
        var renewed: ContinuousClock.Instant
        var renewalCount: UInt64 = 0
    }

    private static let interval: Duration = .seconds(1)
    private static let reviewInterval: Duration = AbandonedStagingTables.idleTimeMax / 12
    private static let renewalInterval: Duration = reviewInterval * 2
    /// A session whose lease can't be renewed ends before other nodes may drop its tables.
    private static let unrenewedTimeMax: Duration =
        AbandonedStagingTables.idleTimeMax - reviewInterval * 2

    private let router: CommitRouter
    private let sessions: NameSessions
    private var database: Database { router.writes.database }
    private var leases: [String: Lease] = [:]
    /// A lease is abandoned like a staging table: when it hasn't changed for an hour.
    private var abandoned = AbandonedStagingTables()

    init(router: CommitRouter, sessions: NameSessions) {
        self.router = router
        self.sessions = sessions
    }

    /// Runs until the task is cancelled. What fails is tried again.
    mutating func run() async {
        var swept: [Int] = []
        var reviewed: ContinuousClock.Instant = .now
        while (try? await Task.sleep(for: Self.interval)) != nil {
            if .now - reviewed >= Self.reviewInterval {
                reviewed = .now
                sessions.endIdle(now: reviewed)
                await renewLeases(now: reviewed)
                try? await dropAbandoned()
                swept = []
            }
            let versions: [Int] = [database.catalogVersion, sessions.endCount]
            if versions != swept, (try? await dropEnded()) != nil { swept = versions }
        }
    }

    private func dropEnded() async throws {
        // A session is open before it has a table, so the catalog is read first.
        let found: [String] = database.temporarySessions.keys.filter(sessions.isOwn)
        try await drop(Set(found).subtracting(sessions.ids))
    }

    private mutating func renewLeases(now: ContinuousClock.Instant) async {
        let open: Set<String> = sessions.ids.intersection(database.temporarySessions.keys)
        leases = Dictionary(
            uniqueKeysWithValues: open.map { ($0, leases[$0] ?? Lease(renewed: now)) })
        var isFailing: Bool = false
        for (id, lease) in leases where now - lease.renewed >= Self.renewalInterval {
            let next = Lease(renewed: now, renewalCount: lease.renewalCount + 1)
            let object = CatalogObject(kind: .session, name: id, definition: "\(next.renewalCount)")
            // Without a leader, each attempt waits for one.
            if !isFailing, (try? await router.change(.define(object, isReplacing: true))) != nil {
                leases[id] = next
                continue
            }
            isFailing = true
            if now - lease.renewed >= Self.unrenewedTimeMax { sessions.end(id: id) }
        }
    }

    private mutating func dropAbandoned() async throws {
        let sessions: NameSessions = sessions
        // A node that is cut off has missed the renewals.
        if database.temporarySessions.keys.contains(where: { !sessions.isOwn(id: $0) }) {
            try await router.writes.barrier.linearize()
        }
        let foreign: [String: UInt64] = database.temporarySessions.filter {
            !sessions.isOwn(id: $0.key)
        }
        let ids: [String] = abandoned.update(foreign.map { ($0.key, $0.value) }, now: .now)
        try await drop(Set(ids))
    }

    private func drop(_ ids: Set<String>) async throws {
        for id in ids { try await router.change(.drop(.session, name: id, isCascading: true)) }
    }
}
