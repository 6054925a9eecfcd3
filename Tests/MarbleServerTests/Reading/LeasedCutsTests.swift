import MarbleDB
import Testing

@testable import MarbleEngine
@testable import MarbleServer

@Suite struct LeasedCutsTests {
    @Test func `a cut that isn't renewed expires, which makes room for another`() async throws {
        let cuts = LeasedCuts(
            watchDuration: .seconds(3600), leaseDuration: .milliseconds(20),
            runtime: SystemRuntime())
        let database = Database()
        let watch = try await database.watches.begin(nil) { $0() }
        for id in 1..<UInt64(LeasedCuts.countMax) { try cuts.open(id, as: .watch(watch)) }
        try cuts.open(0, as: .state(watch.first))
        while (try? cuts.open(.max, as: .watch(watch))) == nil {
            try await Task.sleep(for: .milliseconds(10))
        }
        #expect(cuts.renew(0) == nil)
        #expect(cuts.renew(1) != nil)
        let refusal = #expect(throws: EngineError.self) { try cuts.open(0, as: .watch(watch)) }
        #expect(refusal?.code == .resourceExhausted)
    }
}
