import MarbleEnvironment
import Testing

@testable import MarbleFlight

@Suite struct ReadMemoryTests {
    private let caller: CallerMemory = CallerMemory(
        MemoryAccount(limitByteCount: 320 << 20), owner: MemoryOwner(key: .user("reader")))

    @Test func `a subscriber's wide row fits beside the largest shared commit`() throws {
        let shared = try caller.reserve(
            ReadMemory.changeByteCountMax(in: caller.account), for: .subscriber)
        defer { shared.release() }
        let read = ReadMemory(caller, for: .subscriber)
        #expect(try read.admit(messageByteCount: 120 << 20) == .flush)
    }

    @Test func `a result's row can be too wide`() {
        let read = ReadMemory(caller, for: .result)
        #expect(throws: FlightError.self) { try read.admit(messageByteCount: 120 << 20) }
        #expect(read.refusal().reason == .outOfMemory)
    }
}
