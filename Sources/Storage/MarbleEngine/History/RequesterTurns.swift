internal import NIOConcurrencyHelpers
internal import NIOCore

/// Runs the requests of each connection one at a time, so that a requester which stalls delays only itself.
final class RequesterTurns: Sendable {
    private struct Requester {
        let turns: TurnQueue = TurnQueue()
        var requestCount: Int = 0
    }

    private let requesters: NIOLockedValueBox<[SocketAddress?: Requester]> = NIOLockedValueBox([:])

    /// Calls `body` once the earlier requests from an address have ended.
    func run(for address: SocketAddress?, _ body: () async throws -> Void) async throws {
        let turns = requesters.withLockedValue { requesters in
            var requester = requesters[address] ?? Requester()
            requester.requestCount += 1
            requesters[address] = requester
            return requester.turns
        }
        defer {
            requesters.withLockedValue { requesters in
                requesters[address]?.requestCount -= 1
                if requesters[address]?.requestCount == 0 { requesters[address] = nil }
            }
        }
        try await turns.takeUnlessCancelled()
        defer { turns.end() }
        try await body()
    }
}
