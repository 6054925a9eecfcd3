internal import MarbleClient
package import MarbleConnector
internal import MarbleFlight
internal import Synchronization

/// Connects a table's hold with a destination for each attempt of a `ConnectorRunner`, and yields to another copy of the command.
package final class Sink: Connector {
    /// What outlasts an attempt.
    private struct Memory {
        var holdID: String?
        /// Whether the snapshot of `--recopy` has yet to commit.
        var recopies: Bool
        /// The last snapshot that may have committed.
        var offeredCopy: SinkCheckpoint?
        var supersededCount: Int = 0
        /// See `Delivery.newWarning`.
        var newWarning: String?
    }

    private let request: SinkRequest
    private let destination: any SinkDestination
    private let log: @Sendable (String) -> Void
    private let memory: Mutex<Memory>

    /// How long a cancelled sink tries to complete its transaction.
    package static let gracePeriod: Duration = .seconds(10)
    /// How often a command that can't stand by competes with another.
    private static let contestCountMax: Int = 6
    private static let removalAttemptCountMax: Int = 5

    package init(
        _ request: SinkRequest, to destination: any SinkDestination,
        log: @escaping @Sendable (String) -> Void
    ) {
        (self.request, self.destination, self.log) = (request, destination, log)
        memory = Mutex(Memory(recopies: request.recopies))
    }

    package var kind: String { destination.kind }
    package var owesRecopy: Bool { memory.withLock { $0.recopies } }

    /// Removes what the cluster stores for the sink. The destination's record stays, because it may be another sink's.
    package static func release(_ name: String, in cluster: ConnectorClient) async throws {
        let holds = HoldCalls(name: name, cluster: cluster)
        if try await holds.exists() { try await holds.remove() }
        try await removeReport(of: name, in: cluster)
    }

    package func follow(into cluster: ConnectorClient, progress: ConnectorProgress) async throws {
        let holds = HoldCalls(name: request.name, cluster: cluster)
        do {
            try await attempt(holds, progress: progress)
            if let warning = memory.withLock({ $0.newWarning }) {
                throw ConnectorError("\(warning). All other changes were delivered")
            }
            progress.finish()
        } catch is SinkSuperseded {
            progress.isActive = false
            if Confinement.current?.isCreating == true, !progress.isEstablished,
                try await !holds.exists()
            {
                throw ConnectorError(
                    "another sink is writing to the destination; choose another one")
            }
            // The destination has accepted nothing yet, so a trial of new options must continue.
            if Confinement.current?.isCreating != false { progress.isEstablished = true }
            try await standBy(in: cluster)
        }
    }

    /// The hold goes first, because the destination may no longer exist.
    package func remove(from cluster: ConnectorClient) async throws {
        let holds = HoldCalls(name: request.name, cluster: cluster)
        if try await holds.exists() {
            try await holds.remove()
        } else {
            log(
                "warning: the cluster has no sink \"\(request.name)\"; the system flight sinks lists them"
            )
        }
        do { try await destination.remove() } catch {
            // The cluster repeats a declared sink's removal until it succeeds.
            guard Confinement.current == nil else {
                try await Self.removeReport(of: request.name, in: cluster)
                throw error
            }
            log(
                "warning: the destination keeps its record of the sink until you repeat this command: \(error)"
            )
        }
        try await Self.removeReport(of: request.name, in: cluster)
    }

    private func attempt(_ holds: HoldCalls, progress: ConnectorProgress) async throws {
        let existed = try await holds.exists()
        let writer: any SinkWriter
        do { writer = try await destination.connect(progress: progress) } catch {
            // A mistyped second command must not report the sink as failed.
            if existed, ConnectorError(classifying: error).isTransient { progress.isActive = true }
            throw error
        }
        do { try await deliver(to: writer, holds, isNew: !existed, progress: progress) } catch {
            let isFatal =
                !(error is SinkSuperseded || Task.isCancelled
                || ConnectorError(classifying: error).isTransient)
            let isSuperseded = isFatal ? await writer.isSuperseded() : false
            await writer.close()
            if isSuperseded { throw SinkSuperseded() }
            if isFatal { try? await cleanUp(holds, isNew: !existed, progress: progress) }
            throw error
        }
        await writer.close()
    }

    private func deliver(
        to writer: any SinkWriter, _ holds: HoldCalls, isNew: Bool, progress: ConnectorProgress
    ) async throws {
        let stored = writer.checkpoint
        // An earlier process has committed the copy, and ended before the cluster learned of that.
        if let id = request.recopyID, stored?.recopyID == id {
            memory.withLock { $0.recopies = false }
        }
        let hold = try await hold(holds, stored: stored, remedy: writer.recopyRemedy)
        try await LoopGuard.check(writer, hold: hold, in: holds.cluster, progress: progress)
        memory.withLock { if stored != nil, stored == $0.offeredCopy { $0.recopies = false } }
        progress.update { $0.position = stored.map { "\($0.index)" } }
        do {
            let start = try SinkStart(
                stored: stored, hold: hold,
                quiet: stored?.index ?? .max < hold.delivered ? await holds.quietRange() : nil,
                recopies: memory.withLock { $0.recopies }, remedy: writer.recopyRemedy)
            let delivery = Delivery(
                request, from: start, to: writer, hold: hold, holds: holds, progress: progress)
            delivery.recopyID = start == .recopy ? request.recopyID : stored?.recopyID
            delivery.onCopy = { self.memory.withLock { $0.recopies = false } }
            defer {
                let (copy, hasCopied) = (delivery.offeredCopy, delivery.start.index != nil)
                memory.withLock {
                    ($0.offeredCopy, $0.recopies) = (copy, $0.recopies && !hasCopied)
                    $0.newWarning = delivery.newWarning ?? $0.newWarning
                }
            }
            try await delivery.run(needsPrevious: destination.needsPrevious)
        } catch {
            if !isNew { progress.isActive = true }
            throw error
        }
    }

    /// A running command keeps its hold through renames, and never undoes `--remove`.
    private func hold(_ holds: HoldCalls, stored: SinkCheckpoint?, remedy: String) async throws
        -> SinkHold
    {
        let known = memory.withLock { $0 }
        if let id = known.holdID {
            guard let hold = try await holds.current() else {
                throw ConnectorError(
                    "the sink \"\(request.name)\" was removed, or MarbleDB was restored; \(remedy)"
                )
            }
            if hold.id == id { return hold }
        }
        let table = try await TableLookup(holds.cluster.client).existingName(for: request.table)
        if known.recopies, known.holdID == nil {
            guard let table else {
                throw ConnectorError(
                    "there is no table or materialized view \"\(request.table)\" that this user can read"
                )
            }
            try await removeUnusableHold(holds, table: table, stored: stored)
        }
        let hold = try await holds.acquire(table: table ?? request.table)
        memory.withLock { $0.holdID = hold.id }
        return hold
    }

    /// A usable hold remains, so that the sink can resume if the new copy is refused or interrupted.
    private func removeUnusableHold(_ holds: HoldCalls, table: String, stored: SinkCheckpoint?)
        async throws
    {
        guard let hold = try await holds.current() else { return }
        guard hold.table == table || stored?.id == hold.id else {
            throw ConnectorError(
                "sink \"\(request.name)\" delivers another table, \"\(hold.table)\", to another destination; choose another --name, or remove that sink with --remove"
            )
        }
        // After a restore of MarbleDB, the stored index belongs to another history, and must never become valid.
        if let stored, stored.id == hold.id, stored.index > hold.offered {
            return try await holds.remove()
        }
        do { _ = try await holds.acquire(table: table) } catch let error as FlightError
            where error.code == .failedPrecondition
        {
            try await holds.remove()
        }
    }

    /// A sink that was removed, or that fails before its first commit, leaves neither a hold nor a status.
    private func cleanUp(_ holds: HoldCalls, isNew: Bool, progress: ConnectorProgress) async throws
    {
        if let hold = try await holds.current() {
            guard isNew, hold.offered == 0, hold.id == memory.withLock({ $0.holdID }) else {
                return
            }
            try await holds.remove()
        }
        await progress.endReports()
        try await Self.removeReport(of: request.name, in: holds.cluster)
    }

    /// A running command and `--remove` do this at the same time, and a last report may intervene too.
    private static func removeReport(of name: String, in cluster: ConnectorClient) async throws {
        for attempt in 1...Self.removalAttemptCountMax {
            var stored = try await report(of: name, in: cluster)
            do { return try await cluster.set(&stored, to: nil) } catch {
                guard attempt < Self.removalAttemptCountMax,
                    ConnectorError(classifying: error).isTransient
                else { throw error }
            }
        }
    }

    private func standBy(in cluster: ConnectorClient) async throws {
        let rival = "another command delivers sink \"\(request.name)\""
        guard request.follows, !memory.withLock({ $0.recopies }) else {
            memory.withLock { $0.supersededCount += 1 }
            let persists = memory.withLock { $0.supersededCount < Self.contestCountMax }
            throw ConnectorError(
                persists ? rival : "\(rival); stop it first", isTransient: persists)
        }
        log("\(rival); waiting to take over")
        var standby = Standby()
        let start = ContinuousClock.now
        while true {
            let report = try await Self.report(of: request.name, in: cluster)
            let status: ConnectorStatus? = report.value.flatMap { PositionJSON.value(of: $0) }
            if standby.takesOver(report: report.index, state: status?.state, at: .now - start) {
                return
            }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private static func report(of name: String, in cluster: ConnectorClient) async throws
        -> StoredPosition
    {
        try await cluster.position(name + ConnectorRole.sink.statusSuffix)
    }
}
