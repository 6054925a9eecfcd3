import Testing

@testable import MarbleEngine
@testable import MarbleServer

@Suite struct TimeLimitTests {
    @Test func `only a complete search rules out a row`() async {
        let unlimited = TimeLimit(nil, on: SystemRuntime())
        #expect(await unlimited.mayFind { true })
        #expect(await !unlimited.mayFind { false })
        #expect(await unlimited.mayFind { throw CancellationError() })
        let isPossible = await TimeLimit(.zero, on: SystemRuntime()).mayFind {
            try? await Task.sleep(for: .seconds(3600))
            return false
        }
        #expect(isPossible)
    }
}
