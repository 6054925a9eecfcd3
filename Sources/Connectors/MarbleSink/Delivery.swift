internal import Foundation
internal import MarbleArrow
internal import MarbleClient
internal import MarbleConnector
internal import MarbleFlight

/// Moves changes from one node to one writer, and keeps the hold around the destination's index.
final class Delivery: @unchecked Sendable {
    // Sendable: its task only waits while another one completes a transaction.
    private let request: SinkRequest
    private let writer: any SinkWriter
    private let holds: HoldCalls
    private let progress: ConnectorProgress
    private var hold: SinkHold {
        didSet { noteHoldWarning(after: oldValue.warning) }
    }
    /// The hold's warning, if it concerns the changes of this delivery.
    private(set) var newWarning: String?
    /// Where another stream would begin.
    private(set) var start: SinkStart
    /// The checkpoint of the last snapshot, from the moment that its commit is attempted.
    private(set) var offeredCopy: SinkCheckpoint?
    /// Called once a snapshot has committed.
    var onCopy: () -> Void = {}
    /// See `SinkCheckpoint.recopyID`.
    var recopyID: String?
    /// The number of rows in the open transaction, if there is one.
    private var openRowCount: Int?
    /// The commit of which the open transaction has a part.
    private var largeCommit: UInt64?
    /// An index that the stream has reached without rows, and that the destination has yet to store.
    private var idleIndex: UInt64?
    /// Nil until the current stream has committed.
    private var lastCommit: ContinuousClock.Instant?
    /// Set while the view, or an upstream one, can't be refreshed.
    private var viewWarning: String?

    /// Each transaction also costs a commit in the cluster, so their rate is limited.
    private static let commitInterval: Duration = .milliseconds(20)
    /// The waits for another table double up to this limit, which makes about five seconds in all.
    private static let conflictBackoff: FlightBackoff = .doubling(
        from: commitInterval, to: .seconds(3))
    private static let confirmationDelay: Duration = .milliseconds(400)
    /// An empty transaction releases changes that cancelled each other, and notices a damaged destination.
    private static let idleCommitInterval: Duration = .seconds(10)

    init(
        _ request: SinkRequest, from start: SinkStart, to writer: any SinkWriter, hold: SinkHold,
        holds: HoldCalls, progress: ConnectorProgress
    ) {
        (self.request, self.start, self.writer) = (request, start, writer)
        (self.hold, self.holds, self.progress) = (hold, holds, progress)
    }

    /// Returns only if the request doesn't follow.
    func run(needsPrevious: Bool) async throws {
        noteHoldWarning(after: nil)
        while true {
            var changes = ChangeRequest(table: hold.table, after: start.index)
            (changes.sink, changes.follows) = ((request.name, request.key), request.follows)
            if start.index == nil { changes.details.insert(.snapshot) }
            if needsPrevious { changes.details.insert(.previous) }
            if try await deliver(changes) == .complete { break }
        }
        try await confirm()
        if let viewWarning {
            throw ConnectorError(
                "\(viewWarning). The destination has those rows; run the sink again after the repair"
            )
        }
    }

    private func noteHoldWarning(after logged: String?) {
        if hold.warningIsNew == true { newWarning = hold.warning }
        if let warning = hold.warning, warning != logged { progress.log("warning: \(warning)") }
    }

    private func deliver(_ changes: ChangeRequest) async throws -> SinkFeed.End {
        let feed = SinkFeed(after: start.index)
        let reader = Task { [client = holds.cluster.client] in
            await feed.read(changes, from: client)
        }
        defer { reader.cancel() }
        lastCommit = nil
        while true {
            let event = try await feed.next()
            if exchange(&viewWarning, with: feed.viewWarning) != viewWarning, request.follows,
                let viewWarning
            {
                progress.log("warning: \(viewWarning)")
            }
            switch event {
            case .layout(let layout):
                guard try await prepare(layout) else { return .columnsChanged }
            case .portion(let portion) where !portion.rows.isEmpty || openRowCount != nil:
                try await deliver(portion)
            case .portion(let portion):
                idleIndex = portion.index
                try await idle()
            case .idle: try await idle()
            case .end(let end):
                guard openRowCount == nil else {
                    throw ConnectorError(
                        "the change stream ended within a commit", isTransient: true)
                }
                if let idleIndex { try await commit(at: idleIndex) }
                return end
            }
        }
    }

    /// Returns false if the stream must be replaced by a snapshot.
    private func prepare(_ received: SinkLayout) async throws -> Bool {
        var layout = received
        (layout.expectsUpdates, layout.expectsDeletes) = (
            hold.updates == true, hold.deletes == true
        )
        if let names = layout.key?.map({ layout.schema.fields[$0].name }), !names.isEmpty {
            layout.hasPrimaryKey = try await holds.cluster.definitions().contains {
                $0.name == received.table && $0.key == names
            }
        }
        guard try await writer.prepare(layout, from: start) == .ready else {
            precondition(start.index != nil, "a snapshot can't require another")
            progress.log("the columns or the key have changed in a way that requires a new copy")
            start = .recopy
            return false
        }
        try await holds.declareKind(of: hold, appends: writer.appends)
        if writer.appends, hold.hasUncheckedAging == true {
            progress.notice(
                "warning: rows may leave the view as time passes, and the sink can miss some between two refreshes without a report; to archive every row, deliver a view that has a key and no volatile function"
            )
        }
        progress.update { $0.state = start.index == nil ? .copying : .following }
        progress.isEstablished = true
        progress.isActive = true
        progress.log(
            start.index.map { "following \"\(layout.table)\" after index \($0)" }
                ?? "copying \"\(layout.table)\"")
        return true
    }

    /// A stopped sink completes a transaction whose last rows it has, because some consumers read aborted messages.
    private func deliver(_ portion: CommitBuffer.Portion) async throws {
        guard portion.index != nil else {
            largeCommit = portion.commits.last
            return try await write(portion)
        }
        let next = ContinuousClock.now + Self.commitInterval
        var waiting = [portion]
        // The rest of a large commit ends its transaction, so that a destination can always retry with fewer commits.
        if let last = largeCommit.take(), start.index != nil, portion.commits.last ?? last > last {
            let (first, rest) = portion.divided(after: last)
            waiting = [rest, first]
        }
        var waitCount = 0
        while let portion = waiting.popLast(), let index = portion.index {
            let isWhole = openRowCount == nil
            do {
                try await withGracePeriod(Sink.gracePeriod) { [self] in
                    try await write(portion)
                    try await commit(at: index)
                }
                waitCount = 0
            } catch let conflict as SinkConflict {
                let discarded = UInt64(openRowCount.take() ?? 0)
                progress.update { $0.rows -= min($0.rows, discarded) }
                waiting += try await retries(
                    of: isWhole ? portion : nil, after: conflict, &waitCount)
            }
        }
        if request.follows { try await Task.sleep(until: next) }
    }

    /// What to try in place of a transaction, from the last portion to the first.
    ///
    /// - Parameter portion: nil if the transaction had more rows than this delivery has kept.
    private func retries(
        of portion: CommitBuffer.Portion?, after conflict: SinkConflict, _ waitCount: inout Int
    ) async throws -> [CommitBuffer.Portion] {
        if let portion, start.index != nil, case let commits = portion.commits, commits.count > 1 {
            let (first, rest) = portion.divided(after: commits[commits.count / 2 - 1])
            return [rest, first]
        }
        waitCount += 1
        let pause = Self.conflictBackoff.pause(after: waitCount)
        guard let portion, conflict.awaitsOtherWriter, pause < Self.conflictBackoff.pauseMax else {
            // The next attempt also has the later commits, which may remove the row.
            throw ConnectorError(
                conflict.cause.description,
                isTransient: conflict.awaitsOtherWriter && request.follows)
        }
        try await Task.sleep(for: pause)
        return [portion]
    }

    private func write(_ portion: CommitBuffer.Portion) async throws {
        if let times = portion.rows.last?.commitTimes, !times.isNull(times.length - 1) {
            let age = Date().timeIntervalSince1970 - Double(times.int64(at: times.length - 1)) / 1e6
            progress.update { $0.lagSeconds = max(age, 0) }
        }
        if openRowCount == nil { try await writer.begin() }
        let count = portion.rows.reduce(0) { $0 + $1.count }
        openRowCount = (openRowCount ?? 0) + count
        if count > 0 { try await writer.write(portion.rows) }
        progress.update { $0.rows += UInt64(count) }
    }

    private func commit(at index: UInt64) async throws {
        if openRowCount == nil { try await writer.begin() }
        // A lagging node's snapshot must not take the destination back before the retained changes.
        guard index >= hold.delivered else {
            throw ConnectorError("the node is behind the destination", isTransient: true)
        }
        hold = try await holds.advance(hold.id, delivered: start.index ?? 0, offered: index)
        if let after = start.index, openRowCount ?? 0 == 0 {
            try await holds.recordQuiet(QuietRange(id: hold.id, after: after, through: index))
        }
        let checkpoint = SinkCheckpoint(id: hold.id, index: index, recopyID: recopyID)
        if start.index == nil { offeredCopy = checkpoint }
        try await writer.commit(checkpoint)
        if start.index == nil {
            onCopy()
            progress.log("copied \(openRowCount ?? 0) rows at index \(index)")
        }
        (start, openRowCount, idleIndex, lastCommit) = (.resume(after: index), nil, nil, .now)
        progress.update { ($0.state, $0.position) = (.following, "\(index)") }
    }

    private func idle() async throws {
        guard openRowCount == nil else { return }
        let quiet = lastCommit.map { .now - $0 } ?? Self.idleCommitInterval
        if let idleIndex, quiet >= Self.idleCommitInterval {
            try await commit(at: idleIndex)
        } else if lastCommit != nil, quiet >= Self.confirmationDelay {
            try await confirm()
        }
    }

    private func confirm() async throws {
        progress.update { $0.lagSeconds = 0 }
        guard let index = start.index, index > hold.delivered else { return }
        hold = try await holds.advance(hold.id, delivered: index, offered: index)
    }
}
