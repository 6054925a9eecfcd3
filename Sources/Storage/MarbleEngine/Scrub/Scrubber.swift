internal import Logging
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Reads all of a node's files in slow passes, so that damage is repaired while other nodes still have intact copies.
package struct Scrubber: Sendable {
    private struct Schedule: Sendable {
        var record: ScrubRecord
        /// When to look again at what couldn't be verified or repaired.
        var retryAt: Instant
    }

    /// How soon a request or a new setting takes effect.
    private static let pollInterval: Duration = .seconds(1)
    /// Before the first pass of a node that has never completed one.
    private static let firstDelay: Duration = .seconds(600)
    private static let retryInterval: Duration = .seconds(60)
    private static let saveInterval: Duration = .seconds(5)
    /// What a small file counts as, because opening it costs a seek.
    private static let fileByteCountMin: Int = 16 << 10

    private let node: NodeContext

    init(_ node: NodeContext) { self.node = node }

    package var status: ScrubStatus { node.scrubStatus.withLockedValue { $0 } }

    package var isEnabled: Bool { node.replicas.scrub.bytesPerSecond > 0 }

    /// Has a pass begin soon. It replaces one that is under way, so its result covers all damage from before the call.
    package func requestPass() throws(EngineError) {
        guard isEnabled else {
            throw EngineError(
                .failedPrecondition,
                "scrubbing is turned off on this node; set scrub_bytes_per_second above 0")
        }
        update { $0.isRequested = true }
    }

    func start(in jobs: PeriodicJobs) {
        let worker: any BlockingWorker = node.runtime.makeWorker(name: "marble-scrub")
        let began: Instant = node.runtime.now
        jobs.start("scrubbing", every: Self.pollInterval, after: .zero, with: Schedule?.none) {
            state in
            let files = FileVerifier(node: node, host: try node.replicas.files, worker: worker)
            var schedule: Schedule =
                if let known = state { known } else {
                    Schedule(record: await load(files), retryAt: began)
                }
            defer { state = schedule }
            if isEnabled { try await step(&schedule, files, began: began) }
        }
    }

    private func step(_ schedule: inout Schedule, _ files: FileVerifier, began: Instant)
        async throws
    {
        let (status, interval): (ScrubStatus, Duration) = (status, node.replicas.scrub.interval)
        guard status.isRequested || node.runtime.now >= schedule.retryAt else { return }
        let due: Instant =
            status.endedAt.map { $0 + interval } ?? began + min(interval, Self.firstDelay)
        if status.isRequested || status.current != nil || status.failure != nil
            || node.runtime.now >= due
        {
            try await runPass(&schedule.record, files)
        } else {
            for number in status.damagedSegments.sorted() {
                _ = try await files.verify(.logSegment(number))
            }
        }
        if self.status.failure != nil || !self.status.damagedSegments.isEmpty {
            schedule.retryAt = node.runtime.now + min(interval, Self.retryInterval)
        }
    }

    /// Begins or resumes a pass. Files that appear meanwhile are left to the next one, so that it ends under any load.
    private func runPass(_ record: inout ScrubRecord, _ files: FileVerifier) async throws {
        update { status in
            guard status.isRequested || status.current == nil else { return }
            (status.isRequested, status.current, status.failure) = (false, ScrubStatus.Tally(), nil)
            record.position = nil
        }
        // A damaged segment is listed until a visit finds that the log has removed it.
        let items = Set(try await files.items() + status.damagedSegments.map(ScrubItem.logSegment))
        var savedAt: Instant = node.runtime.now
        for item in items.sorted() where record.position.map({ $0 < item }) ?? true {
            let byteCount: Int = try await verify(item, files)
            if status.failure == nil { record.position = item }
            let pause: Duration = .seconds(byteCount) / max(node.replicas.scrub.bytesPerSecond, 1)
            if node.runtime.now + pause - savedAt >= Self.saveInterval {
                await save(record, files)
                savedAt = node.runtime.now
            }
            guard try await pace(byteCount) else { return await save(record, files) }
        }
        if status.failure == nil {
            record = ScrubRecord(endTime: node.runtime.wallTime.microseconds)
            await save(record, files)
        }
        update { status in
            let tally: ScrubStatus.Tally? = status.current.take()
            guard status.failure == nil else { return }
            (status.last, status.endedAt) = (tally, node.runtime.now)
            status.passCount += 1
        }
    }

    /// Returns the bytes that count toward the rate. A file that can't be verified doesn't keep the pass from the others.
    private func verify(_ item: ScrubItem, _ files: FileVerifier) async throws -> Int {
        do {
            guard let finding = try await files.verify(item) else { return 0 }
            update {
                $0.current?.add(finding)
                $0.total.add(finding)
            }
            for damage in finding.damage {
                node.logger.error(
                    "scrubbing found a damaged file", metadata: ["error": "\(damage)"])
            }
            return max(finding.byteCount, Self.fileByteCountMin)
        } catch {
            try Task.checkCancellation()
            if status.failure == nil {
                node.logger.warning("scrubbing can't read a file", metadata: ["error": "\(error)"])
                update { $0.failure = "\(error)" }
            }
            return Self.fileByteCountMin
        }
    }

    /// Waits for as long as the current rate allots to some bytes. False if the pass is to stop.
    private func pace(_ byteCount: Int) async throws -> Bool {
        var rest: Int = byteCount
        while case let rate = node.replicas.scrub.bytesPerSecond, rate > 0, !status.isRequested {
            guard rest > 0 else { return true }
            try await node.runtime.sleep(for: .seconds(min(rest, rate)) / rate)
            rest -= rate
        }
        return false
    }

    private func update(_ change: (inout ScrubStatus) -> Void) {
        node.scrubStatus.withLockedValue(change)
    }

    // MARK: The record

    private func path(_ files: FileVerifier) -> String {
        FilePaths.join(files.host.dataDirectory, ScrubRecord.fileName)
    }

    private func load(_ files: FileVerifier) async -> ScrubRecord {
        let bytes: [UInt8]? = try? await files.worker.run {
            try files.host.fileSystem.readAll(path(files), byteCountMax: 4096)
        }
        let record: ScrubRecord = bytes.flatMap(ScrubRecord.init(decoding:)) ?? ScrubRecord()
        let now: Int64 = node.runtime.wallTime.microseconds
        update { status in
            if record.position != nil { status.current = ScrubStatus.Tally() }
            // A time in the future would postpone the next pass.
            guard record.endTime > 0, record.endTime <= now else { return }
            status.endedAt = node.runtime.now - .microseconds(now - record.endTime)
        }
        return record
    }

    /// Scrubbing continues on a full disk.
    private func save(_ record: ScrubRecord, _ files: FileVerifier) async {
        try? await files.worker.run {
            try files.host.fileSystem.writeFileAtomically(path(files), record.encoded)
        }
    }
}
