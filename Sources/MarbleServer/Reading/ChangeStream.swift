internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// Serves a table's change feed.
struct ChangeStream: Sendable {
    let database: Database
    let router: LeaderRouter
    let barrier: ReadBarrier
    let holds: ChangeHolds

    /// So often a subscriber hears how far it is while nothing changes.
    private static let progressInterval = Duration.seconds(5)
    /// Whoever had to show credentials shows them again after this time.
    private static let durationMax = Duration.seconds(30 * 60)

    /// Sends what is written to a table, batch after batch. Each message says in its metadata up to which entry nothing
    /// is missing, so that a client can go on from there, on any node.
    func write(
        _ request: ChangesRequest, to writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws {
        try await barrier.linearize()
        let subscription = try database.subscribe(
            to: request.table, columns: request.columns, after: request.index,
            options: request.options)
        let hold = await holds.begin(table: request.table, after: subscription.startIndex)
        defer { hold.end() }
        var delivery = ChangeDelivery(
            subscription, of: request.table, hold: hold, to: writer,
            ClusterReads(database: database, router: router, barrier: barrier))
        try await writer.write(FlightData(schema: subscription.schema.forRows))
        do {
            if request.includesSnapshot { try await delivery.sendSnapshot(request.snapshot) }
            guard !request.follows else {
                return try await follow(subscription, &delivery, expires: context.identity != nil)
            }
            _ = try await delivery.sendChanges()
            if !delivery.isIndexReported { try await delivery.sendProgress() }
        } catch let error as ChangeFeedError {
            // A stream has one schema. Who wants the other one, too, learns where it begins.
            if case .columnsChanged(let changed) = error {
                try await delivery.sendProgress(columnsChanged: changed)
            }
            throw FlightError(
                error, table: request.table, index: delivery.index, nodeID: router.nodeID)
        }
    }

    private func follow(
        _ subscription: ChangeSubscription, _ delivery: inout ChangeDelivery, expires: Bool
    ) async throws {
        let end: ContinuousClock.Instant? = expires ? .now + Self.durationMax : nil
        let timer = Task {
            while (try? await Task.sleep(for: Self.progressInterval)) != nil { subscription.wake() }
        }
        defer { timer.cancel() }
        subscription.wake()
        for await _ in subscription.signals {
            if let end, ContinuousClock.now > end {
                throw ChangeFeedError.interrupted("the subscription must authenticate again")
            }
            if try await delivery.sendChanges() { continue }
            // Nothing is new only if the other nodes say so, too.
            try await barrier.linearize()
            if try await delivery.sendChanges() { continue }
            try await delivery.sendProgress()
        }
        try Task.checkCancellation()
    }
}

extension FlightError {
    /// - Parameter index: how far the subscriber is.
    fileprivate init(_ error: ChangeFeedError, table: String, index: UInt64, nodeID: UInt64) {
        let table = JSONValue.quoted(table)
        switch error {
        case .forgotten(_, let begin):
            self.init(
                .outOfRange,
                "node \(nodeID) no longer retains all changes of table \(table) after index \(index), only those after \(begin); read the table, then resume after the index of that read",
                reason: .changesUnavailable
            )
        case .unknown(_, let end):
            self.init(
                .outOfRange,
                "the log ends at index \(end), before \(index): the index is from another cluster, or this cluster was restored from a backup; read table \(table) again, then resume after the index of that read",
                reason: .changesUnavailable
            )
        case .renamed(let changed):
            self.init(
                .outOfRange,
                "table \(table) was renamed at index \(changed); read the table again, then resume after the index of that read, or, if it has the option keep_changes, resume after index \(index) under its new name",
                reason: .changesUnavailable
            )
        case .columnsChanged(let changed):
            self.init(
                .outOfRange,
                "the columns of table \(table) changed at index \(changed); subscribe again after that index, or read the table, then resume after the index of that read",
                reason: .changesUnavailable
            )
        case .expired(let begin):
            self.init(
                .outOfRange,
                "table \(table) keeps only its changes after index \(begin), not all after \(index); subscribe again with \"snapshot\": true, and raise keep_changes or keep_changes_bytes if subscribers need more time",
                reason: .changesUnavailable
            )
        case .journalRemoved:
            self.init(
                .outOfRange,
                "the option keep_changes of table \(table) was reset, which discarded the changes that this subscription was reading after index \(index); subscribe again with \"snapshot\": true",
                reason: .changesUnavailable
            )
        case .dropped:
            self.init(.notFound, "table \(table) was dropped", reason: .tableNotFound)
        case .interrupted(let reason):
            self.init(
                .unavailable, "\(reason); resume after index \(index) on any node")
        }
    }
}
