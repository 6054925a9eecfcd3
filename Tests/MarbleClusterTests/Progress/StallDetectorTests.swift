import MarbleRaft
import Testing

@testable import MarbleReplication

@Suite struct StallDetectorTests {
    /// The causes found in a minute of steady writes, given how many milliseconds the syncs of this node and of the quorum take.
    private func causes(own: UInt64, quorum: UInt64, phase: UInt64 = 0) -> Set<
        NodeCondition.Stall.Cause
    > {
        var detector = StallDetector(electionTimeout: .seconds(1))
        var (sample, causes) = (StallDetector.Sample(), Set<NodeCondition.Stall.Cause>())
        (sample.lastIndex, sample.isLogWaiting) = (1_000_000, true)
        while sample.lastIndex < 1_060_000 {
            sample.lastIndex += UInt64(detector.interval / .milliseconds(1))
            sample.persistedSequence = (sample.lastIndex - phase) / own
            sample.persistedIndex = (sample.persistedSequence - 1) * own + phase
            sample.commitIndex = (sample.lastIndex / quorum - 1) * quorum
            sample.appliedIndex = sample.commitIndex
            detector.observe(sample)
            if let stall = detector.stall { causes.insert(stall.cause) }
        }
        return causes
    }

    @Test func `a disk is slow only in comparison with the quorum`() {
        #expect(causes(own: 800, quorum: 5) == [.slowDisk])
        #expect(causes(own: 100, quorum: 5).isEmpty)
        #expect(causes(own: 100_000, quorum: 5) == [.hungDisk])
        for time in stride(from: 100 as UInt64, to: 2700, by: 130) {
            #expect(causes(own: time, quorum: time, phase: time * 9 / 10).isEmpty)
        }
    }

    @Test(arguments: [false, true])
    func `entries that aren't applied are a stall, unless data is in transit`(isReceiving: Bool) {
        var detector = StallDetector(electionTimeout: .seconds(1))
        var sample = StallDetector.Sample()
        (sample.commitIndex, sample.isReceiving) = (1, isReceiving)
        for _ in 0..<200 { detector.observe(sample) }
        #expect(detector.stall?.cause == (isReceiving ? nil : .notApplying))
        sample.appliedIndex = 1
        detector.observe(sample)
        #expect(detector.stall == nil)
    }

    @Test func `operations that end don't hide one that hangs`() {
        let watch = DiskWatch()
        let waits = watch.run { (0..<3).map { _ in watch.run(watch.isWaiting) } }
        #expect(waits == [false, true, true])
        #expect((0..<3).allSatisfy { _ in !watch.run(watch.isWaiting) })
    }

    @Test(arguments: [false, true])
    func `a busy leader makes way unless its followers are busy too`(areBusy: Bool) {
        let leader = DriverFixture()
        leader.lead()
        leader.persist()
        leader.accept(through: 1, from: 2)
        for beat in 1...30 {
            leader.now = leader.now.advanced(by: .milliseconds(100))
            let answer = RaftMessage(
                from: 2, to: 1, term: 1,
                body: .heartbeatResponse(readSequence: 0, lastIndex: 1, countsForQuorum: true),
                isImpaired: areBusy && beat > 21)
            leader.driver.receive(RaftBatch(messages: [answer], entries: []), now: leader.now)
            leader.driver.tick(now: leader.now)
            leader.flush()
        }
        #expect(leader.ports.sent.contains { $0.message.body == .timeoutNow } == !areBusy)
    }
}
