import Synchronization
import Testing

@testable import MarbleSQLProcess

@Suite struct StatementThreadsTests {
    private final class Counter: Sendable { let value = Atomic(0) }

    private final class Statement: Sendable {
        let destroyed: Counter

        init(_ destroyed: Counter) { self.destroyed = destroyed }

        deinit { destroyed.value.add(1, ordering: .sequentiallyConsistent) }
    }

    @inline(never)
    private func runStep(on threads: StatementThreads, _ destroyed: Counter) async throws {
        let statement = Statement(destroyed)
        _ = try await threads.run { statement }
    }

    @Test func `a thread retains nothing of a step once its caller continues`() async throws {
        let threads = StatementThreads(
            StatementSlots(countMax: 1, byteCountMax: 800, limitsCallers: false))
        let destroyed = Counter()
        try await StatementThreads.$step.withValue(StatementSlots.Step(call: 1, caller: 1)) {
            for count in 1...2000 {
                try await runStep(on: threads, destroyed)
                let found = destroyed.value.load(ordering: .sequentiallyConsistent)
                try #require(found == count)
            }
        }
    }
}
