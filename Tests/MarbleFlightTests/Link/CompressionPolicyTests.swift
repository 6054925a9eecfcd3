import Testing

@testable import MarbleFlight

@Suite struct CompressionPolicyTests {
    private static let block = 128 << 10

    private func policy(
        _ mode: FlightLinkOptions.Compression, megabits: Double, milliseconds: Double,
        sending byteCount: Int = .max
    ) -> CompressionPolicy {
        var link = ModelledLink(megabits: megabits, milliseconds: milliseconds)
        link.connect(sending: byteCount)
        link.run(for: 2)
        var policy = CompressionPolicy(mode)
        policy.linkMeasured(link.senders[0].estimator)
        return policy
    }

    @Test(arguments: [0.0, 80])
    func `the codec follows the rate`(milliseconds: Double) {
        #expect(policy(.automatic, megabits: 10, milliseconds: milliseconds).codec == .zstd)
        #expect(policy(.automatic, megabits: 100, milliseconds: milliseconds).codec == .zstd)
        #expect(policy(.automatic, megabits: 1000, milliseconds: milliseconds).codec == .lz4)
        #expect(policy(.automatic, megabits: 5000, milliseconds: milliseconds).codec == nil)
    }

    @Test func `before any data, only a distant link is presumed slow`() {
        #expect(policy(.automatic, megabits: 100, milliseconds: 80, sending: 0).codec == .zstd)
        #expect(policy(.automatic, megabits: 100, milliseconds: 1, sending: 0).codec == nil)
    }

    @Test func `a receiver that stalls on a short link does not turn compression on`() {
        var link = ModelledLink(megabits: 10000, milliseconds: 0)
        var policy = CompressionPolicy(.automatic)
        link.connect(sending: 0)
        link.run(for: 0.1)
        var codecs: Set<FlightLinkCodec?> = []
        for number in 0..<60 {
            link.jitter = number % 3 == 0 ? 0.4 : 0
            link.senders[0].pendingByteCount = 1 << 20
            link.run(for: 0.00001)
            link.jitter = 0
            for _ in 0..<100 {
                link.run(for: 0.01)
                policy.linkMeasured(link.senders[0].estimator)
                codecs.insert(policy.codec)
            }
        }
        #expect(codecs == [nil])
    }

    @Test func `a queue on a short link counts only while the kernel measures a low rate too`() {
        var link = ModelledLink(megabits: 100, milliseconds: 1)
        link.connect(sending: 1 << 30)
        link.run(for: 5)
        var policy = CompressionPolicy(.automatic)
        func measure(_ rates: [Int]) -> FlightLinkCodec? {
            for rate in rates { policy.linkMeasured(link.senders[0].estimator) { rate } }
            return policy.codec
        }
        let (fast, slow) = (2_000_000_000, 12_000_000)
        #expect(measure([fast, fast, fast, slow]) == nil)
        #expect(measure([slow, slow, slow, slow, fast]) == .zstd)
    }

    @Test func `always and off apply on any link`() {
        #expect(CompressionPolicy(.always).nextCodec == .zstd)
        #expect(policy(.always, megabits: 5000, milliseconds: 0).nextCodec == .lz4)
        #expect(policy(.off, megabits: 10, milliseconds: 80).nextCodec == nil)
    }

    /// - Returns: how many of the blocks were tried.
    private func send(_ count: Int, compressible: Bool, _ policy: inout CompressionPolicy) -> Int {
        (0..<count).count { _ in
            guard policy.nextCodec != nil else {
                policy.skipped(Self.block)
                return false
            }
            policy.tried(Self.block, compressedByteCount: compressible ? Self.block / 4 : nil)
            return true
        }
    }

    @Test func `incompressible data is rarely tried, and compression resumes after it`() {
        var policy = policy(.automatic, megabits: 1000, milliseconds: 80)
        #expect(send(1000, compressible: false, &policy) < 60)
        #expect(policy.ratio == 1)
        #expect(send(200, compressible: true, &policy) >= 175)
        #expect(policy.ratio > 3.9)
    }

    @Test func `always tries every block`() {
        var policy = policy(.always, megabits: 1000, milliseconds: 80)
        #expect(send(100, compressible: false, &policy) == 100)
    }
}
