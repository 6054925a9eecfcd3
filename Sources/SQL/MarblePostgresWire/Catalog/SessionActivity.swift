internal import Foundation
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The node's sessions, for `pg_stat_activity`.
final class SessionActivity: Sendable {
    private let sessions: NIOLockedValueBox<[ObjectIdentifier: SessionBackend]> = NIOLockedValueBox(
        [:])

    func add(_ session: SessionBackend) {
        sessions.withLockedValue { $0[ObjectIdentifier(session)] = session }
    }
    func remove(_ session: SessionBackend) {
        sessions.withLockedValue { $0[ObjectIdentifier(session)] = nil }
    }

    /// The rows of `CatalogFact.activity`. Only an administrator of the cluster sees other users' sessions.
    func rows(for host: any SQLHost) -> [[String?]] {
        sessions.withLockedValue { $0.values }.compactMap { session -> [String?]? in
            guard session.activity.isAccessible(with: host.access), let settings = session.settings
            else { return nil }
            let login = settings.login
            let progress = session.progress
            let times: [Date?] = [
                progress.statementStart, progress.sessionStart, progress.transactionStart,
                progress.stateChange,
            ]
            let seconds: [String?] = times.map { $0?.timeIntervalSince1970.description }
            return [
                login.database, "\(login.processID)", settings.user,
                try? settings.value(of: "application_name"),
                login.address?.ipAddress, login.address?.port?.description,
                seconds[0], progress.state.rawValue, progress.sql,
                seconds[1], seconds[2], seconds[3],
            ]
        }
    }
}
