import MarbleDB
import Testing

@testable import MarbleEngine

@Suite struct RetryPolicyTests {
    private var policy: RetryPolicy = RetryPolicy()

    @discardableResult
    private mutating func fail(after elapsed: Duration = .zero, wasReserved: Bool = false) -> Bool {
        policy.countFailure(after: elapsed, wasReserved: wasReserved)
    }

    @Test func `only a concurrent change is transient, and an unknown outcome never is`() {
        #expect(RetryPolicy.isTransient(EngineError(.aborted, "", reason: .conflict)))
        #expect(RetryPolicy.isTransient(DatabaseError.outdatedDefinition))
        #expect(!RetryPolicy.isTransient(EngineError(.unavailable, "", reason: .outcomeUnknown)))
        #expect(!RetryPolicy.isTransient(CancellationError()))
    }

    @Test mutating func `a statement reserves its reads, and then its tables for longer`() {
        fail()
        #expect(!policy.reservesTables)
        #expect(policy.reservationDuration(after: .seconds(2)) == .seconds(9))
        fail()
        #expect(policy.reservesTables)
        #expect(policy.reservationDuration(after: .seconds(2)) == .seconds(18))
        #expect(policy.reservationDuration(after: .seconds(60)) == .seconds(300))
    }

    @Test mutating func `the hundredth attempt is the last`() {
        let last = (1...200).first { _ in !fail() }
        #expect(last == 100)
    }

    @Test mutating func `an attempt that outlasts the longest reservation is the last`() {
        let answers = [false, true].map { fail(after: .seconds(301), wasReserved: $0) }
        #expect(answers == [true, false])
    }

    @Test mutating func `a lost shard is avoided once, and only before the commit`() {
        let error = EngineError(.unavailable, "", reason: .shardUnavailable)
        let answers = [true, false, false].map {
            policy.avoid(error, wasCommitting: $0, isDraftedByEstimate: false)
        }
        #expect(answers == [false, true, false])
    }

    @Test mutating func `a full disk is avoided only by giving up an estimated draft`() {
        let error = EngineError(.resourceExhausted, "", reason: .diskFull)
        let answers = [false, true].map {
            policy.avoid(error, wasCommitting: true, isDraftedByEstimate: $0)
        }
        #expect(answers == [false, true] && !policy.draftsByEstimate)
    }

    @Test mutating func `the longest pause grows to 20 milliseconds`() {
        for count in 1...30 {
            fail()
            let longest = (0..<100).map(policy.pause(random:)).max()
            #expect(longest == .milliseconds(min(count, 20)))
        }
    }
}
