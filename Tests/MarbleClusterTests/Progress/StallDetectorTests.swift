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
            (sample.startedWrite, sample.completedWrite) = (sample.lastIndex, sample.persistedIndex)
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
        for time in stride(from: 100 as UInt64, to: 7500, by: 130) {
            #expect(causes(own: time, quorum: time, phase: time * 9 / 10).isEmpty)
        }
    }

    @Test func `only writes that keep failing are a stall`() {
        var detector = StallDetector(electionTimeout: .seconds(1))
        func fail(thenWait seconds: Int) -> NodeCondition.Stall.Cause? {
            for step in 0..<Int(Duration.seconds(seconds) / detector.interval) {
                var sample = StallDetector.Sample()
                sample.hasWriteFailed = step == 0
                detector.observe(sample)
            }
            return detector.stall?.cause
        }
        for seconds in [1, 1, 1, 20, 10, 1] { #expect(fail(thenWait: seconds) == nil) }
        #expect(fail(thenWait: 10) == .unwritableDisk)
        #expect(fail(thenWait: 20) == nil)
    }

    @Test(arguments: [false, true])
    func `slow syncs don't add up across fast ones`(hasFastOnes: Bool) {
        var detector = StallDetector(electionTimeout: .milliseconds(300))
        var sample = StallDetector.Sample()
        func write(taking time: Duration) {
            sample.lastIndex += 1
            sample.startedWrite += 1
            (sample.commitIndex, sample.appliedIndex) = (sample.lastIndex, sample.lastIndex)
            var left: Duration = time
            while left > .zero {
                left -= detector.interval
                detector.observe(sample)
            }
            sample.persistedIndex = sample.lastIndex
            sample.completedWrite = sample.startedWrite
            detector.observe(sample)
        }
        for _ in 0..<10 {
            if hasFastOnes { write(taking: .zero) }
            write(taking: .seconds(1))
        }
        #expect(detector.stall?.cause == (hasFastOnes ? nil : .slowDisk))
    }

    @Test(arguments: [100, 1500], [1000, 20_000])
    func `snapshots neither hide a slow disk nor make one slow`(syncTime: Int, installTime: Int) {
        var detector = StallDetector(electionTimeout: .seconds(1))
        var sample = StallDetector.Sample()
        func pass(milliseconds: Int) {
            var left: Duration = .milliseconds(milliseconds)
            while left > .zero {
                left -= detector.interval
                detector.observe(sample)
            }
        }
        for round in 1...12 {
            sample.lastIndex += 1
            sample.startedWrite += 1
            pass(milliseconds: 1)
            sample.isInstalling = true
            pass(milliseconds: syncTime)
            (sample.persistedIndex, sample.completedWrite) = (sample.lastIndex, sample.startedWrite)
            pass(milliseconds: installTime)
            sample.lastIndex += 100
            (sample.commitIndex, sample.appliedIndex) = (sample.lastIndex, sample.lastIndex)
            (sample.persistedIndex, sample.isInstalling) = (sample.lastIndex, false)
            pass(milliseconds: 1)
            #expect(detector.stall?.cause == (syncTime > 500 && round >= 6 ? .slowDisk : nil))
        }
    }

    /// An entry is proposed every millisecond, but the follower gets the next append only after its sync of a second.
    @Test(arguments: [5, 300, 1000, 5000] as [UInt64])
    func `a full window doesn't make the quorum look slow`(quorumTime: UInt64) {
        var detector = StallDetector(electionTimeout: .seconds(1))
        var (sample, causes) = (StallDetector.Sample(), Set<NodeCondition.Stall.Cause>())
        var time: UInt64 = 10_000
        while time < 70_000 {
            time += UInt64(detector.interval / .milliseconds(1))
            (sample.startedWrite, sample.completedWrite) = (time / 1000, time / 1000 - 1)
            sample.lastIndex = sample.startedWrite * 1000
            sample.persistedIndex = sample.completedWrite * 1000
            sample.commitIndex = sample.lastIndex - quorumTime
            sample.appliedIndex = sample.commitIndex
            detector.observe(sample)
            if let stall = detector.stall { causes.insert(stall.cause) }
        }
        #expect(causes == (quorumTime == 5 ? [.slowDisk] : []))
    }

    @Test func `a waiting log gives up leadership well before it counts as hung`() {
        var detector = StallDetector(electionTimeout: .milliseconds(300))
        func pass(seconds: Int, isWaiting: Bool) {
            for _ in 0..<seconds * 4 { detector.observe(.init(isLogWaiting: isWaiting)) }
        }
        pass(seconds: 7, isWaiting: true)
        #expect(detector.isImpaired && !detector.isHung && detector.stall == nil)
        pass(seconds: 2, isWaiting: true)
        pass(seconds: 1, isWaiting: false)
        #expect(detector.stall?.cause == .hungDisk)
        pass(seconds: 4, isWaiting: false)
        #expect(!detector.isImpaired && detector.stall == nil)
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
    func `a leader's write may wait while the log serves other groups`(isProgressing: Bool) {
        let leader = DriverFixture()
        leader.lead()
        leader.persist()
        leader.accept(through: 1, from: 2)
        leader.applyAll()
        leader.propose(byteCount: 1)
        leader.accept(through: 2, from: 2)
        var detector = StallDetector(electionTimeout: .seconds(1))
        for step: UInt64 in 1...16 {
            leader.now = leader.now.advanced(by: detector.interval)
            detector.observe(
                .init(persistedSequence: isProgressing ? step / 8 : 0, isLogWaiting: true))
            leader.driver.setNodeStalled(by: detector, now: leader.now)
            leader.hear(.heartbeatResponse(readSequence: 0, lastIndex: 2, countsForQuorum: true))
            leader.driver.tick(now: leader.now)
            leader.flush()
        }
        #expect(leader.ports.sent.contains { $0.message.body == .timeoutNow } == !isProgressing)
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
