internal import Foundation
internal import MarbleConnector
internal import MarbleEnvironment

/// Notices what happens to a topic around a running source: its recreation, compaction, and the open transactions of producers.
final class TopicWatch {
    private(set) var notes: TopicNotes
    private let options: KafkaOptions
    private let consumer: KafkaConsumer
    private let probe: TopicProbe
    private let tables: TargetTables
    private let progress: ConnectorProgress
    private var reading: ReadingProgress
    /// The partitions at the time of the last verification that was requested, and of the last one that succeeded.
    private var requested: [KafkaCheckpoint.Partition] = []
    private var verified: [KafkaCheckpoint.Partition] = []
    private var lastVerdict: ContinuousClock.Instant?
    private var settings: (value: TopicSettings?, time: ContinuousClock.Instant)?

    /// Each verification fetches a batch again.
    private static let verificationInterval: Duration = .seconds(5)
    private static let settingsLifetime: Duration = .seconds(600)
    /// An idle source commits a new `completeTime` at this interval.
    private static let storedTimeStep: Int64 = 60_000
    private static let blockageMillisecondsMax: Int64 = 60_000
    /// Kafka's default for `delete.retention.ms`.
    private static let usualTombstoneMilliseconds: Int64 = 86_400_000

    static var now: Int64 { Int64(Date().timeIntervalSince1970 * 1000) }

    init(
        _ checkpoint: KafkaCheckpoint, _ consumer: KafkaConsumer, _ probe: TopicProbe,
        tables: TargetTables, progress: ConnectorProgress
    ) {
        (options, self.consumer, self.probe) = (tables.options, consumer, probe)
        (self.tables, self.progress, notes) = (tables, progress, checkpoint.notes ?? TopicNotes())
        reading = ReadingProgress(completeTime: notes.completeTime ?? Self.now)
        notes.completeTime = reading.completeTime
        if options.skipsExpired { notes.missedDeletesTime = nil }
        // A checkpoint of release 0.5.0 has no anchor.
        for (number, partition) in checkpoint.partitions.enumerated() where notes.anchor == nil {
            guard let offset = partition.last, let hash = partition.hash else { continue }
            notes.anchor = TopicNotes.Anchor(partition: number, offset: offset, hash: hash)
        }
    }

    /// Precedes the commit of a batch.
    ///
    /// - Parameter hasGaps: whether it passes over offsets without a message.
    func inspect(_ batch: MessageBatch, hasGaps: Bool, hasTable: Bool) async throws {
        if notes.anchor == nil, let first = batch.messages.first {
            notes.anchor = TopicNotes.Anchor(
                partition: first.partition, offset: first.offset, hash: batch.hash(of: first))
        }
        guard hasGaps, hasTable, notes.missedDeletesTime == nil else { return }
        if settings.map({ .now - $0.time > Self.settingsLifetime }) ?? true {
            settings = (
                try await blocking { [consumer] in try consumer.admin.permittedSettings() }, .now
            )
        }
        let known = settings?.value
        guard
            let limit = known == nil
                ? Self.usualTombstoneMilliseconds : known?.tombstoneMilliseconds,
            reading.mayHaveMissed(tombstonesKeptFor: limit, at: Self.now),
            try await tables.definition(mustExist: true)?.key.isEmpty == false
        else { return }
        if known == nil {
            progress.notice(
                "warning: the source is more than a day late, so it has missed deletes if topic \"\(options.topic)\" is compacted; grant DescribeConfigs to let the source check that"
            )
        } else if options.skipsExpired {
            progress.notice("warning: \(missedDeletes)")
        } else {
            notes.missedDeletesTime = Self.now
        }
    }

    /// Nil until the probe has looked at the topic.
    func includingOpenTransactions(_ survey: TopicMonitor.Survey) -> TopicMonitor.Survey? {
        guard let other = probe.survey, other.ends.count == survey.ends.count else { return nil }
        // A transaction may have begun since the earlier of both looks.
        return TopicMonitor.Survey(
            ends: zip(survey.ends, other.ends).map { max($0, $1) },
            time: min(survey.time, other.time))
    }

    /// Starts a look at the topic.
    func refresh(_ checkpoint: KafkaCheckpoint) {
        let partitions = checkpoint.partitions
        let next = partitions.indices.lazy.compactMap { [verified] number -> TopicNotes.Anchor? in
            guard let offset = partitions[number].last, let hash = partitions[number].hash,
                verified.isEmpty || verified[number].last != offset
            else { return nil }
            return TopicNotes.Anchor(partition: number, offset: offset, hash: hash)
        }.first
        guard let current = notes.anchor, let next,
            lastVerdict.map({ .now - $0 >= Self.verificationInterval }) ?? true
        else {
            probe.refresh(verifying: nil)
            return
        }
        if probe.refresh(verifying: (current, next)) { requested = partitions }
    }

    /// Reports the status after a commit. Throws if the topic is another one.
    ///
    /// - Parameter timestamp: that of the last message.
    func update(_ checkpoint: KafkaCheckpoint, _ survey: TopicMonitor.Survey, timestamp: Int64?)
        throws
    {
        switch probe.takeVerdict() {
        case .differs(let anchor):
            throw checkpoint.diverged(
                "partition \(anchor.partition) has another message at offset \(anchor.offset)")
        case .replace(let next): (notes.anchor, verified, lastVerdict) = (next, requested, .now)
        case nil: break
        }
        let (now, highWatermarks) = (Self.now, probe.survey?.ends ?? [])
        reading.note(
            offsets: checkpoint.partitions.map(\.next), survey, highWatermarks: highWatermarks,
            at: now)
        if (reading.completeTime &- (notes.completeTime ?? 0)).magnitude >= Self.storedTimeStep {
            notes.completeTime = reading.completeTime
        }
        let (readable, blockage) = (checkpoint.backlog(ends: survey.ends), reading.oldestBlockage)
        let oldest = [readable > 0 ? timestamp : now, blockage?.since].compactMap(\.self).min()
        progress.update {
            ($0.state, $0.position) = (.following, checkpoint.summary)
            $0.backlog = max(readable, checkpoint.backlog(ends: highWatermarks))
            $0.lagSeconds = oldest.map { max(Double(now) - Double($0), 0) / 1000 }
            $0.replaceProblems(of: .waiting, with: blockage.flatMap { problem(with: $0, at: now) })
            $0.replaceProblems(
                of: .missedDeletes,
                with: notes.missedDeletesTime.map { _ in
                    ConnectorStatus.Problem(
                        .missedDeletes, table: options.table,
                        "\(missedDeletes); to remove such rows, empty the table and start over with --remove, or accept them by running the command once with --skip-expired"
                    )
                })
        }
    }

    private var missedDeletes: String {
        "topic \"\(options.topic)\" was compacted while the source was late by more than delete.retention.ms, so the table may have rows whose tombstones were removed"
    }

    private func problem(with blockage: ReadingProgress.Blockage, at now: Int64) -> ConnectorStatus
        .Problem?
    {
        guard now - blockage.since >= Self.blockageMillisecondsMax else { return nil }
        return ConnectorStatus.Problem(
            .waiting,
            "a producer's open transaction at offset \(blockage.offset) of partition \(blockage.partition) holds back all later messages; kafka-transactions.sh lists and aborts transactions"
        )
    }
}
