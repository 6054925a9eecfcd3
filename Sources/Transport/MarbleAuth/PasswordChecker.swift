internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOPosix

/// Checks passwords on a thread pool instead of the event loops, and limits how many wait or run at a time:
/// each check takes much memory and time on purpose.
final class PasswordChecker: Sendable {
    private static let waitingMax = 16

    private let waitingCount = NIOLockedValueBox(0)
    /// Passwords of unknown users are checked against this hash, so that the answer takes as long as for
    /// known ones.
    private let decoy: PasswordHash = .random()

    /// - Throws: `RESOURCE_EXHAUSTED` when too many checks are waiting or running.
    func isRight(_ password: String, _ hash: PasswordHash?) async throws(FlightError) -> Bool {
        let mayWait = waitingCount.withLockedValue { count in
            guard count < Self.waitingMax else { return false }
            count += 1
            return true
        }
        guard mayWait else {
            throw FlightError(
                .resourceExhausted, "too many logins at once; try again in a moment")
        }
        defer { waitingCount.withLockedValue { $0 -= 1 } }
        let decoy = decoy
        do {
            let matches = try await NIOThreadPool.singleton.runIfActive {
                (hash ?? decoy).matches(password)
            }
            return matches && hash != nil
        } catch {
            throw FlightError(.unavailable, "this process is stopping", cause: error)
        }
    }
}
