import MarbleEnvironment
import NIOConcurrencyHelpers

/// The memory that a node's clients may cause it to use (`docs/internals/memory.md`).
///
/// Reserve before allocating. A refusal is `RESOURCE_EXHAUSTED`, with the reason `overloaded` if a retry can help, and
/// `out_of_memory` if it can't. Clients repeat a request after `overloaded`, so one that has partly taken effect must
/// replace that error.
package final class MemoryAccount: Sendable {
    /// The figures of one purpose.
    package struct Usage: Sendable {
        package let purpose: MemoryPurpose
        package let byteCount: Int
        package let busyCount: Int
        package let tooLargeCount: Int
    }

    typealias Completion = @Sendable (FlightError?) -> Void

    struct Waiter {
        let reservation: MemoryReservation
        let wanted: Int
        let completion: Completion
    }

    struct State {
        var ledger: MemoryLedger
        var waiters: [Int: Waiter] = [:]
        var busyCounts: [MemoryPurpose: Int] = [:]
        var tooLargeCounts: [MemoryPurpose: Int] = [:]
    }

    /// How long a request waits for memory by default.
    package static let patience: Duration = .seconds(10)

    /// Stands in where a server has no account.
    package static let unlimited: MemoryAccount = MemoryAccount(limitByteCount: .max / 2)

    let state: NIOLockedValueBox<State>
    private let pools: (unread: MemoryAccount, forwarded: MemoryAccount)?

    /// Each of the two side pools has this fraction of the limit in addition.
    private static let poolDivisor: Int = 4

    package convenience init(limitByteCount: Int) {
        let pool = { MemoryAccount(limit: limitByteCount / Self.poolDivisor, pools: nil) }
        self.init(limit: limitByteCount, pools: (pool(), pool()))
    }

    private init(limit: Int, pools: (MemoryAccount, MemoryAccount)?) {
        state = NIOLockedValueBox(State(ledger: MemoryLedger(limit: limit)))
        self.pools = pools
    }

    /// The pool for what paused streams have received. It is separate, so that waiters don't use up what they wait for.
    package var unread: MemoryAccount { pools?.unread ?? self }
    /// The pool for the single requests of other nodes.
    package var forwarded: MemoryAccount { pools?.forwarded ?? self }

    package var limitByteCount: Int { state.withLockedValue { $0.ledger.limit } }
    /// The size of the largest reservation that can be granted.
    package var requestByteCountMax: Int { state.withLockedValue { $0.ledger.requestByteCountMax } }
    package var waiterCount: Int { state.withLockedValue { $0.waiters.count } }
    /// Whether requests wait, or half of the account is in use. Optional buffers should then stay small.
    package var isScarce: Bool {
        state.withLockedValue {
            !$0.waiters.isEmpty || $0.ledger.used.byteCount > $0.ledger.limit / 2
        }
    }

    package var usage: [Usage] {
        state.withLockedValue { state in
            MemoryPurpose.allCases.map {
                Usage(
                    purpose: $0, byteCount: state.ledger.usedByPurpose[$0.position],
                    busyCount: state.busyCounts[$0] ?? 0,
                    tooLargeCount: state.tooLargeCounts[$0] ?? 0)
            }
        }
    }

    /// Existing reservations stay valid under a lower limit.
    package func setLimit(byteCount: Int) {
        change { $0.ledger.limit = byteCount }
        pools?.unread.setLimit(byteCount: byteCount / Self.poolDivisor)
        pools?.forwarded.setLimit(byteCount: byteCount / Self.poolDivisor)
    }

    /// Changes the ledger, and then resumes the waiters that fit, outside the lock.
    func change<Result>(_ body: (inout State) -> Result) -> Result {
        var granted: [Waiter] = []
        let result = state.withLockedValue { state in
            guard !state.waiters.isEmpty else { return body(&state) }
            let before = (state.ledger.used, state.ledger.limit, state.waiters.count)
            let result = body(&state)
            if before == (state.ledger.used, state.ledger.limit, state.waiters.count) {
                return result
            }
            granted = state.ledger.admit().compactMap { state.waiters.removeValue(forKey: $0) }
            for waiter in granted {
                waiter.reservation.held = waiter.wanted
                waiter.reservation.ticket = nil
            }
            return result
        }
        for waiter in granted { waiter.completion(nil) }
        return result
    }

    /// Counts the refusal of a reservation, and returns its error.
    package func refusal(of byteCount: Int, for purpose: MemoryPurpose) -> FlightError {
        let byteCountMax = requestByteCountMax
        guard byteCount > byteCountMax else {
            state.withLockedValue { $0.busyCounts[purpose, default: 0] += 1 }
            return FlightError(
                .resourceExhausted,
                "the node has no memory for the \(purpose.rawValue) now, because other requests are using it; try again later",
                reason: .overloaded)
        }
        state.withLockedValue { $0.tooLargeCounts[purpose, default: 0] += 1 }
        return FlightError(
            .resourceExhausted,
            "the \(purpose.rawValue) would need \((byteCount - 1) >> 20 + 1) MiB of memory, and one request may use \(byteCountMax >> 20) MiB; split the request, or raise memory_budget_bytes",
            reason: .outOfMemory)
    }
}
