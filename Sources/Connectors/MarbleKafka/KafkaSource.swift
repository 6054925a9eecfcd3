internal import CMarbleKafka
internal import Foundation
package import MarbleConnector
internal import MarbleEnvironment
internal import MarbleFlight
internal import Synchronization

/// Loads the messages of one Kafka topic into one table.
package final class KafkaSource: Connector {
    /// Another process has changed the position.
    private struct Overtaken: Error {}

    private static let surveyInterval: Duration = .seconds(2)

    package let kind: String = "kafka"
    package let owesRecopy: Bool = false
    private let options: KafkaOptions
    private let hasStarted: Mutex<Bool> = Mutex(false)

    package init(_ options: KafkaOptions) {
        self.options = options
        marble_kafka_limit_arenas()
    }

    package func remove(from target: ConnectorClient) async throws {
        var position: StoredPosition = try await target.position(options.positionName)
        let checkpoint: KafkaCheckpoint? = try position.decoded()
        let status: StoredPosition = try await target.position(
            options.name + ConnectorStatus.suffix)
        guard checkpoint != nil || status.value != nil else {
            throw ConnectorError("there is no source \"\(options.name)\"; check --name")
        }
        var bound = try await target.position(ProducerBound.positionName(of: options.name))
        try await target.set(&position, to: nil)
        try await target.set(&bound, to: nil)
    }

    package func follow(into target: ConnectorClient, progress: ConnectorProgress) async throws {
        let start = ContinuousClock.now
        do { try await attempt(target, progress) } catch
            where error is Overtaken || (error as? FlightError)?.reason == .positionMismatch
        {
            await target.rollBack()
            guard options.replays else { return try await standBy(target, progress) }
            // Another replay needs about as long for a commit. Without the pause, each would undo the other's attempts.
            progress.isActive = false
            try await Task.sleep(for: (.now - start) * 2)
        }
    }

    private func attempt(_ target: ConnectorClient, _ progress: ConnectorProgress) async throws {
        for library in options.registry == nil ? [NativeLibrary.kafka] : [.kafka, .avro, .curl] {
            try library.require()
        }
        // Each attempt reads the file, so that credentials can be rotated.
        let properties: KafkaProperties = try KafkaProperties(path: options.propertiesPath)
        if options.registry == nil, let name = properties.registry.keys.map(\.rawValue).min() {
            progress.notice("warning: the property \(name) applies only with --schema-registry")
        }
        var position: StoredPosition = try await position(in: target, progress)
        let stored: KafkaCheckpoint? = try position.decoded()
        try stored?.check(options)
        guard stored != nil || !options.replays else {
            throw ConnectorError("there is no source \"\(options.name)\" to replay; check --name")
        }
        progress.update {
            $0.position = stored?.summary
            let problem =
                $0.problems?.first { $0.kind == .rejecting }
                ?? RejectionWindow.problem(options, reason: nil)
            $0.replaceProblems(
                of: .rejecting, with: stored?.rejections?.isRejecting == true ? problem : nil)
        }
        progress.isActive = stored != nil && !options.replays
        let consumer: KafkaConsumer = try KafkaConsumer(
            brokers: options.brokers, topic: options.topic, properties: properties)
        guard let topic = try await blocking({ try TopicState(consumer) }) else {
            // A broker that has just started may not know the topic yet.
            throw ConnectorError(
                "topic \"\(options.topic)\" doesn't exist; check --topic, or create it",
                isTransient: stored != nil)
        }
        // A statement waits to learn whether the options work, and a quiet topic wouldn't try the registry.
        if let url = options.registry, Confinement.current != nil, !progress.isEstablished {
            try await blocking { try SchemaRegistry(url: url, properties: properties).probe() }
        }
        let conflicts = ConnectorConflicts(
            options: options, cluster: topic.cluster, isNew: stored == nil)
        try await conflicts.check(in: target, progress: progress)
        let tables: TargetTables = TargetTables(target: target, options: options)
        try await tables.check(mustExist: stored?.hasTable ?? false)
        let payloads = PayloadDecoder(options, properties: properties)
        guard !options.replays else {
            return try await replay(tables, payloads, consumer, progress)
        }
        let checkpoint: KafkaCheckpoint = try await checkpoint(
            from: stored, topic, consumer, progress)
        if checkpoint != stored {
            let commit = SourceCommit(target)
            commit.set(&position, to: try PositionJSON.text(of: checkpoint))
            if stored == nil { try await tables.errors.supersedeRows(from: checkpoint, in: commit) }
            try await commit.finish()
        }
        hasStarted.withLock { $0 = true }
        for (index, partition) in checkpoint.partitions.enumerated() {
            try consumer.start(
                partition: index, at: max(partition.last ?? partition.next, topic.starts[index]))
        }
        progress.isActive = true
        progress.log(
            "following topic \"\(options.topic)\" from the \(stored == nil ? "initial" : "stored") offsets \(checkpoint.summary)"
        )
        let writer: BatchWriter = BatchWriter(
            tables, payloads: payloads, position: position,
            checkpoint: checkpoint, progress: progress)
        writer.bound = BoundKeeper(
            position: try await target.position(ProducerBound.positionName(of: options.name)),
            partitionCount: checkpoint.partitions.count)
        let probe = TopicProbe(partitionCount: topic.ends.count) { [options] in
            try KafkaConsumer(
                brokers: options.brokers, topic: options.topic, properties: properties,
                readsUncommitted: true)
        }
        do {
            try await pump(
                consumer, TopicMonitor(consumer, first: .init(ends: topic.ends, time: topic.time)),
                TopicWatch(checkpoint, consumer, probe, tables: tables, progress: progress), writer,
                target, progress,
                resuming: stored, conflicts: conflicts)
        } catch let stop as RejectionStop {
            try await stop.finish(tables, consumer, progress)
        } catch {
            await writer.abandon()
            throw error
        }
    }

    private func replay(
        _ tables: TargetTables, _ payloads: PayloadDecoder, _ consumer: KafkaConsumer,
        _ progress: ConnectorProgress
    ) async throws {
        let (position, checkpoint) = try await takeOver(tables.target)
        progress.isActive = true
        progress.update { ($0.state, $0.position) = (.following, checkpoint.summary) }
        guard let topic = try await blocking({ try TopicState(consumer) }) else { return }
        // This only checks that the topic is the same. A replay skips no unread message.
        var reconciled = checkpoint
        _ = try reconciled.reconcile(with: topic, skipsExpired: true)
        let writer = BatchWriter(
            tables, payloads: payloads, position: position, checkpoint: checkpoint,
            progress: progress)
        let replay = Replay(
            tables: tables, payloads: payloads, consumer: consumer, topic: topic,
            checkpoint: checkpoint)
        do { progress.log(try await replay.run(writer, progress: progress)) } catch {
            await writer.abandon()
            throw error
        }
        // The runner reports that the command has stopped, so a standby resumes.
        progress.finish()
    }

    /// Changes the position, which makes a running copy of the command stand by.
    private func takeOver(_ target: ConnectorClient) async throws -> (
        StoredPosition, KafkaCheckpoint
    ) {
        while true {
            var position = try await target.position(options.positionName)
            guard var checkpoint: KafkaCheckpoint = try position.decoded() else {
                throw Overtaken()
            }
            try checkpoint.check(options)
            checkpoint.countReplay()
            do {
                try await target.set(&position, to: PositionJSON.text(of: checkpoint))
                return (position, checkpoint)
            } catch let error as FlightError where error.reason == .positionMismatch {
                try Task.checkCancellation()
            }
        }
    }

    private func position(in target: ConnectorClient, _ progress: ConnectorProgress) async throws
        -> StoredPosition
    {
        let position: StoredPosition = try await target.position(options.positionName)
        guard position.value == nil, hasStarted.withLock({ $0 }) else { return position }
        await progress.endReports()
        // A report may have followed the removal.
        var status: StoredPosition = try await target.position(
            options.name + ConnectorStatus.suffix)
        try? await target.set(&status, to: nil)
        throw ConnectorError(
            "the source \"\(options.name)\" was removed; running the command again starts over")
    }

    private func checkpoint(
        from stored: KafkaCheckpoint?, _ topic: TopicState, _ consumer: KafkaConsumer,
        _ progress: ConnectorProgress
    ) async throws -> KafkaCheckpoint {
        if var stored {
            for warning in try stored.reconcile(with: topic, skipsExpired: options.skipsExpired) {
                progress.log(warning)
            }
            return stored
        }
        if case .time(let milliseconds) = options.start,
            Double(milliseconds) / 1000 > Date().timeIntervalSince1970
        {
            throw ConnectorError(
                "--start is in the future; add the time's UTC offset, or specify latest")
        }
        let offsets: [Int64] = try await blocking { [options] in
            try topic.offsets(for: options.start, consumer)
        }
        return KafkaCheckpoint(
            cluster: topic.cluster, topic: options.topic, table: options.table,
            partitions: offsets.map { KafkaCheckpoint.Partition(next: $0) })
    }

    /// Returns if the number of partitions changes.
    private func pump(
        _ consumer: KafkaConsumer, _ monitor: TopicMonitor, _ watch: TopicWatch,
        _ writer: BatchWriter,
        _ target: ConnectorClient, _ progress: ConnectorProgress, resuming stored: KafkaCheckpoint?,
        conflicts: ConnectorConflicts
    ) async throws {
        var (read, surveyed): (KafkaCheckpoint, ContinuousClock.Instant) = (writer.checkpoint, .now)
        var batch: MessageBatch = MessageBatch()
        var linker = TombstoneLinker()
        var verification = TopicVerification(resuming: stored)
        var conflicts = conflicts
        while let survey = try monitor.survey() {
            // Once its queue is full, librdkafka pauses for up to a second, unless a request wakes its threads.
            if batch.isFull { monitor.refresh() }
            if verification.becomesImpossible(with: batch) {
                progress.notice(
                    "warning: can't verify that the stored offsets belong to topic \"\(options.topic)\", because there is no earlier message to compare. If the topic was recreated, start over with --remove"
                )
            }
            if options.envelope == .debezium { linker.link(&batch) }
            try read.removeRepeats(from: &batch)
            let before = read
            read.advance(over: batch)
            try await watch.inspect(
                batch,
                hasGaps: before.backlog(ends: read.partitions.map(\.next)) > batch.messages.count,
                hasTable: writer.checkpoint.hasTable)
            (writer.notes, writer.survey) = (watch.notes, watch.includingOpenTransactions(survey))
            // Without a backlog, polling early would only make the next batch smaller.
            let isBehind: Bool = batch.isFull
            async let early: MessageBatch? = isBehind ? blocking { try consumer.poll() } : nil
            try await writer.write(batch)
            if .now - surveyed > Self.surveyInterval {
                surveyed = .now
                monitor.refresh()
                try await writer.settle()
                watch.refresh(writer.checkpoint)
                guard try await target.position(options.positionName).value == writer.position.value
                else { throw Overtaken() }
                try await conflicts.checkAgain(in: target, progress: progress)
            }
            try watch.update(
                writer.checkpoint, survey,
                timestamp: writer.lastTimestamp ?? batch.messages.first?.timestamp)
            // The first messages create the table.
            if writer.checkpoint.hasTable || writer.checkpoint.backlog(ends: survey.ends) == 0 {
                progress.isEstablished = true
            }
            batch =
                if let next = try await early { next } else {
                    try await blocking { try consumer.poll() }
                }
        }
        try await writer.settle()
    }

    /// Waits while another copy of the command commits or reports. Only efficiency depends on this: commits are conditional.
    private func standBy(_ target: ConnectorClient, _ progress: ConnectorProgress) async throws {
        progress.isActive = false
        progress.isEstablished = true
        progress.log("standing by: another copy of the command advances the source")
        var (standby, start): (Standby, ContinuousClock.Instant) = (Standby(), .now)
        while true {
            try await Task.sleep(for: .milliseconds(500))
            let position: StoredPosition = try await position(in: target, progress)

            let report: StoredPosition = try await target.position(
                options.name + ConnectorStatus.suffix)
            let status: ConnectorStatus? = try? report.decoded()
            if [.stopped, .failed].contains(status?.state) { return }
            let index: UInt64 = max(position.index, status?.state == .following ? report.index : 0)
            if standby.findsSilence(report: index, at: .now - start) { return }
        }
    }
}
