internal import Dispatch
internal import Synchronization

/// Looks at a topic in the background through a second consumer, which also sees uncommitted messages.
///
/// A failed look is ignored, because the next one repeats it and `TopicMonitor` reports an outage.
final class TopicProbe: Sendable {
    enum Verdict: Sendable {
        /// The topic has the anchor, or has removed it. Either way, this later message replaces it.
        case replace(TopicNotes.Anchor)
        case differs(TopicNotes.Anchor)
    }

    private struct State {
        var consumer: KafkaConsumer?
        var survey: TopicMonitor.Survey?
        var verdict: Verdict?
        var isBusy: Bool = false
    }

    private let makeConsumer: @Sendable () throws -> KafkaConsumer
    private let partitionCount: Int
    private let state: Mutex<State> = Mutex(State())

    private static let patience: Duration = .seconds(10)

    init(partitionCount: Int, makeConsumer: @escaping @Sendable () throws -> KafkaConsumer) {
        (self.partitionCount, self.makeConsumer) = (partitionCount, makeConsumer)
    }

    /// The ends of the partitions including open transactions; nil before the first look.
    var survey: TopicMonitor.Survey? { state.withLock { $0.survey } }

    func takeVerdict() -> Verdict? { state.withLock { $0.verdict.take() } }

    /// - Parameter anchors: the one to verify, and a message that was read before this call.
    /// - Returns: false if the previous look has not ended, or its verdict was not taken.
    @discardableResult
    func refresh(verifying anchors: (current: TopicNotes.Anchor, next: TopicNotes.Anchor)?) -> Bool
    {
        guard state.withLock({ $0.verdict == nil && !exchange(&$0.isBusy, with: true) }) else {
            return false
        }
        DispatchQueue.global().async { [self] in
            defer { state.withLock { $0.isBusy = false } }
            guard let consumer = try? state.withLock({ $0.consumer }) ?? makeConsumer() else {
                return
            }
            state.withLock { $0.consumer = consumer }
            let time = TopicWatch.now
            guard (try? consumer.partitionCount()) == partitionCount,
                let ends = try? consumer.offsets(
                    at: KafkaConsumer.latest, partitionCount: partitionCount)
            else { return }
            state.withLock { $0.survey = TopicMonitor.Survey(ends: ends, time: time) }
            guard let (current, next) = anchors, ends.indices.contains(current.partition),
                current.offset < ends[current.partition],
                let differs = try? differs(from: current, consumer)
            else { return }
            state.withLock { $0.verdict = differs ? .differs(current) : .replace(next) }
        }
        return true
    }

    /// Nil if the brokers don't answer in time.
    private func differs(from anchor: TopicNotes.Anchor, _ consumer: KafkaConsumer) throws -> Bool?
    {
        let starts = try consumer.offsets(
            at: KafkaConsumer.earliest, partitionCount: partitionCount)
        guard anchor.offset >= starts[anchor.partition] else { return false }
        var (hash, isLate): (UInt32?, Bool) = (nil, false)
        let deadline = ContinuousClock.now + Self.patience
        try consumer.read(partition: anchor.partition, anchor.offset..<anchor.offset + 1) { batch in
            (hash, isLate) = (hash ?? batch.messages.first.map(batch.hash), .now > deadline)
            return !isLate
        }
        return hash.map { $0 != anchor.hash } ?? (isLate ? nil : false)
    }
}
