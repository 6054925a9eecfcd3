import NIOCore

@testable import MarbleFlight

/// A generator whose numbers follow from its seed (SplitMix64).
struct SeededNumbers: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var value = (state ^ state >> 30) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ value >> 27) &* 0x94D0_49BB_1331_11EB
        return value ^ value >> 31
    }
}

/// Senders that share a bottleneck with an unbounded FIFO queue. Times are in seconds.
struct ModelledLink {
    struct Sender {
        var estimator = LinkEstimator()
        /// What the sender still has to send.
        var pendingByteCount = 0
        var markCount = 0
        fileprivate var receipts: [Double] = []
    }

    /// What the link did during a run.
    struct Report {
        /// The share of the time in which the bottleneck was sending.
        var utilization = 0.0
        var queueTimeMax = 0.0
        fileprivate var queueTimeSum = 0.0
        fileprivate var frameCount = 0

        /// How long a frame waited on average.
        var queueTimeMean: Double { queueTimeSum / Double(frameCount) }
    }

    var bytesPerSecond: Double
    var roundTrip: Double
    /// The longest random delay of a receipt.
    var jitter = 0.0
    /// How long each process waits between its turns on the CPU; `nil` if both always run.
    var turnInterval: ClosedRange<Double>?
    var senders: [Sender] = []
    private(set) var now = 1.0
    private var busyUntil = 0.0
    private var report = Report()
    private var numbers: SeededNumbers
    /// The latest turns that a mark or a receipt has waited for.
    private var turns = (receiver: 0.0, sender: 0.0)

    init(megabits: Double, milliseconds: Double, seed: UInt64 = 0) {
        bytesPerSecond = megabits * 125_000
        roundTrip = milliseconds / 1000
        numbers = SeededNumbers(state: seed)
    }

    private var deadline: NIODeadline { .uptimeNanoseconds(UInt64(now * 1e9)) }

    /// Adds a sender, which learns the round trip of the others as the connections of a node do.
    mutating func connect(sending byteCount: Int = .max) {
        var sender = Sender(pendingByteCount: byteCount)
        if let known = senders.compactMap(\.estimator.roundTrip).min() {
            sender.estimator.hint(roundTrip: known)
        }
        senders.append(sender)
        if senders[senders.count - 1].estimator.probesWithoutData(at: deadline) {
            transmitMark(senders.count - 1)
        }
    }

    /// Holds back the receipts that are due in this time, as a process that is not scheduled does.
    mutating func stall(for seconds: Double) {
        for index in senders.indices {
            senders[index].receipts = senders[index].receipts.map { [now] in max($0, now + seconds)
            }
        }
    }

    @discardableResult
    mutating func run(for seconds: Double) -> Report {
        let end = now + seconds
        report = Report(utilization: max(0, busyUntil - now))
        for index in senders.indices { send(index) }
        while let (index, time) = nextReceipt, time <= end {
            now = time
            senders[index].receipts.removeFirst()
            let wasExpected = senders[index].estimator.receiptCame(at: deadline)
            precondition(wasExpected)
            if !markIfDue(index), senders[index].estimator.probesWithoutData(at: deadline) {
                transmitMark(index)
            }
            send(index)
        }
        now = end
        report.utilization = (report.utilization - max(0, busyUntil - now)) / seconds
        return report
    }

    /// A plain loop, because this runs for every receipt and tests are compiled without optimization.
    private var nextReceipt: (Int, Double)? {
        var next: (index: Int, time: Double) = (-1, .infinity)
        var index = 0
        while index < senders.count {
            if senders[index].receipts.count > 0, senders[index].receipts[0] < next.time {
                next = (index, senders[index].receipts[0])
            }
            index += 1
        }
        return next.index < 0 ? nil : next
    }

    private mutating func send(_ index: Int) {
        while case let pending = senders[index].pendingByteCount, pending > 0,
            senders[index].estimator.allows(pending)
        {
            let byteCount = min(pending, senders[index].estimator.spacing, 1 << 20)
            if senders[index].estimator.marksBefore(pending, at: deadline) { transmitMark(index) }
            senders[index].estimator.sent(byteCount)
            senders[index].pendingByteCount -= byteCount
            let duration = Double(byteCount) / bytesPerSecond
            report.queueTimeSum += max(0, busyUntil - now)
            report.frameCount += 1
            busyUntil = max(busyUntil, now) + duration
            report.utilization += duration
            report.queueTimeMax = max(report.queueTimeMax, busyUntil - now)
            markIfDue(index)
        }
    }

    @discardableResult
    private mutating func markIfDue(_ index: Int) -> Bool {
        guard senders[index].estimator.isMarkDue else { return false }
        senders[index].estimator.markData(at: deadline)
        transmitMark(index)
        return true
    }

    private mutating func transmitMark(_ index: Int) {
        let delay = roundTrip + 0.0001 + Double.random(in: 0...jitter, using: &numbers)
        var arrival = max(max(busyUntil, now) + delay, senders[index].receipts.last ?? 0)
        if let turnInterval {
            let answered = max(busyUntil, now) + delay / 2
            while turns.receiver < answered {
                turns.receiver += Double.random(in: turnInterval, using: &numbers)
            }
            while turns.sender < turns.receiver + delay / 2 {
                turns.sender += Double.random(in: turnInterval, using: &numbers)
            }
            arrival = turns.sender
        }
        senders[index].receipts.append(arrival)
        senders[index].markCount += 1
    }
}
