internal import MarbleDB

/// Drops the temporary tables and views of sessions that have ended.
///
/// A node drops those of its own sessions within a second, also after a restart. It renews a lease in the catalog for each
/// session that lasts, so that any other node can drop the tables of a node that stays down.
struct TemporaryTableSweeper {
    private struct Lease {
        var renewed: Instant
        var renewalCount: UInt64 = 0
    }

    private static let renewalInterval: Duration = IdleObjects.reviewInterval * 2
    /// A session whose lease can't be renewed ends before other nodes may drop its tables.
    private static let unrenewedTimeMax: Duration = IdleObjects.idleTimeMax - renewalInterval

    private let router: CommitRouter
    private let sessions: any SessionPort
    private let node: NodeContext
    private var stored: [String: UInt64] { node.database.catalog.temporarySessions }
    private var leases: [String: Lease] = [:]
    private var abandoned = IdleObjects()
    private var reviewed: Instant
    /// The catalog's version and the count of ended sessions at the last sweep.
    private var swept: [Int] = []

    init(router: CommitRouter, sessions: any SessionPort) {
        (self.router, self.sessions, node) = (router, sessions, router.pipeline.node)
        reviewed = node.runtime.now
    }

    mutating func step() async throws {
        if node.runtime.now - reviewed >= IdleObjects.reviewInterval {
            (reviewed, swept) = (node.runtime.now, [])
            sessions.endIdle(now: reviewed)
            await renewLeases(now: reviewed)
            try? await dropAbandoned()
        }
        let versions: [Int] = [node.database.catalog.version, sessions.endCount]
        guard versions != swept else { return }
        // A session is open before it has a table, so the catalog is read first.
        let found: [String] = stored.keys.filter(sessions.isOwn)
        try await drop(Set(found).subtracting(sessions.ids).sorted())
        swept = versions
    }

    private mutating func renewLeases(now: Instant) async {
        let open: Set<String> = sessions.ids.intersection(stored.keys)
        leases = Dictionary(
            uniqueKeysWithValues: open.map { ($0, leases[$0] ?? Lease(renewed: now)) })
        var isFailing: Bool = false
        for (id, lease) in leases.sorted(by: { $0.key < $1.key })
        where now - lease.renewed >= Self.renewalInterval {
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
        // A node that is cut off has missed the renewals.
        if !stored.keys.allSatisfy(sessions.isOwn) { try await node.barrier.linearize() }
        let foreign: [(String, UInt64)] = stored.filter { !sessions.isOwn(id: $0.key) }.map {
            ($0, $1)
        }
        try await drop(abandoned.update(foreign, now: node.runtime.now))
    }

    private func drop(_ ids: [String]) async throws {
        for id in ids { try await router.change(.drop(.session, name: id, isCascading: true)) }
    }
}
