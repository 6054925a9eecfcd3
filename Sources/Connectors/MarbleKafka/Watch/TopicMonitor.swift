internal import Dispatch
internal import Synchronization

/// Queries a topic's ends in the background. That also reveals an outage, during which librdkafka only waits.
final class TopicMonitor: Sendable {
    struct Survey: Sendable {
        /// The offsets before which all transactions have ended.
        let ends: [Int64]
        /// Before the query, in milliseconds since 1970.
        let time: Int64
    }

    private struct State {
        var survey: Result<Survey?, any Error>
        var isBusy: Bool = false
    }

    private let consumer: KafkaConsumer
    private let partitionCount: Int
    private let state: Mutex<State>

    init(_ consumer: KafkaConsumer, first: Survey) {
        (self.consumer, partitionCount) = (consumer, first.ends.count)
        state = Mutex(State(survey: .success(first)))
    }

    /// Nil if the number of partitions has changed.
    func survey() throws -> Survey? { try state.withLock { $0.survey }.get() }

    func refresh() {
        guard !state.withLock({ exchange(&$0.isBusy, with: true) }) else { return }
        DispatchQueue.global().async { [self] in
            let survey: Result<Survey?, any Error> = Result {
                let time = TopicWatch.now
                guard try consumer.partitionCount() == partitionCount else { return nil }
                return Survey(
                    ends: try consumer.offsets(
                        at: KafkaConsumer.latest, partitionCount: partitionCount),
                    time: time)
            }
            state.withLock { $0 = State(survey: survey) }
        }
    }
}
