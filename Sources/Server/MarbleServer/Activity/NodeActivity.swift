internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// Lists and stops the work of this node, for its own clients and for those of other nodes. It never waits.
struct NodeActivity: Sendable {
    /// The body of the action between nodes. Its result is an array of `Activity`.
    struct Request: Codable, Sendable {
        static let action: String = "node_activity"

        /// Nil for all.
        var pids: Set<Int32>?
        /// Leaves out the work of other users.
        var user: String?
        /// It is sent to the selected work. The requesting node has checked its client's permissions.
        var signal: BackendSignal?
    }

    let backends: Backends
    let views: ViewService
    let router: LeaderRouter

    private var all: [(pid: Int32, backend: any Backend)] {
        backends.all {
            views.runningRefreshes.map {
                (.refresh($0.id), RefreshBackend(refresh: $0, views: views))
            }
        }
    }

    func pid(of statement: RunningStatement) -> Int32 {
        all.first { ($0.backend as? StatementBackend)?.statement === statement }?.pid ?? 0
    }

    func answer(_ request: Request) -> [Activity] {
        let all = all
        let writes = all.compactMap { $0.backend as? StreamBackend }.filter { $0.kind == .write }
        let writers = Set(writes.map(\.activity.connection))
        return all.compactMap { pid, backend in
            guard request.pids?.contains(pid) ?? (request.signal == nil) else { return nil }
            var activity = backend.activity
            if let user = request.user, let own = activity.user, own != user { return nil }
            // ADBC's driver doesn't name the transaction of an ingestion.
            if activity.kind == .transaction, writers.contains(activity.connection) {
                activity.state = .active
            }
            activity.pid = pid
            activity.node = router.nodeID
            if let signal = request.signal { backend.receive(signal) }
            return activity
        }
    }
}

extension Activity {
    fileprivate var connection: String { "\(client ?? ""):\(port ?? 0)" }
}

private struct RefreshBackend: Backend {
    let refresh: RunningRefresh
    let views: ViewService

    var activity: Activity {
        let seconds = Date().timeIntervalSince1970 - Double(refresh.startedAt.microseconds) / 1e6
        var activity = Activity(
            .refresh, refresh.isWaiting ? .waiting : .active, for: .seconds(seconds))
        activity.relation = refresh.view.name
        return activity
    }

    func receive(_ signal: BackendSignal) { _ = views.cancelRefresh(refresh.id) }
}
