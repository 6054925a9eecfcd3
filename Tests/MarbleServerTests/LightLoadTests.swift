import Testing

@testable import MarbleServer

@Suite struct LightLoadTests {
    @Test(arguments: [(600, 0), (50, 5000)])
    func `freed memory is returned only while that is cheap`(milliseconds: Int, faults: Int) {
        var load = LightLoad()
        var usage = LightLoad.Usage()
        func trimCount(seconds: Int, milliseconds: Int = 50, faults: Int = 100) -> Int {
            var count = 0
            for _ in 0..<seconds {
                usage.uptime += .seconds(1)
                usage.cpuTime += .milliseconds(milliseconds)
                usage.pageFaultCount += faults
                if load.observe(usage) { count += 1 }
            }
            return count
        }
        #expect(trimCount(seconds: 59) == 0)
        #expect(trimCount(seconds: 20) == 2)
        // A single flush doesn't end a light load.
        #expect(trimCount(seconds: 1, milliseconds: 200, faults: 10_000) == 1)
        #expect(trimCount(seconds: 300, milliseconds: milliseconds, faults: faults) == 0)
        #expect(!load.isLight)
        #expect(trimCount(seconds: 60) == 1)
    }
}
