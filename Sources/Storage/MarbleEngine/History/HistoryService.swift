package import MarbleArrow
package import MarbleDB
internal import MarbleJSON
package import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Serves the past of tables to clients: change feeds and backups.
package struct HistoryService: Sendable {
    private let node: NodeContext
    let holds: ChangeHolds

    /// How often a subscriber receives its position while nothing changes.
    private static let progressInterval = Duration.seconds(5)
    /// A client that had to authenticate does so again after this time.
    private static let durationMax = Duration.seconds(30 * 60)

    init(_ node: NodeContext) { (self.node, holds) = (node, ChangeHolds(node)) }

    /// Sends a pinned snapshot: its summary as JSON in the first metadata, then the bytes of a snapshot file in the bodies.
    /// The client reads the table files that it names separately.
    package func backup(at index: RaftIndex, to sink: any MessageSink) async throws {
        try await BackupStream(at: index, on: node).write(to: sink)
    }

    /// Sends a table's changes. The metadata of each message has the entry up to which nothing is missing, so that a client can
    /// resume after it on any node.
    ///
    /// - Parameters:
    ///   - expires: whether the client has authenticated.
    ///   - keyOfView: returns the columns of a materialized view's key, if it has one.
    package func subscribe(
        _ request: ChangesRequest, to sink: any MessageSink, expires: Bool = false,
        keyOfView: (MaterializedView) -> [String]? = { _ in nil }
    ) async throws {
        let allowance = sink.allowance
        if allowance?.tryHold(batchByteCount: 0, besides: 0) == false {
            try await allowance?.wait()
        }
        let storage = scratch(in: allowance)
        try await node.barrier.linearize()
        if let name = request.options.sink {
            let (held, changes) = try open(request, sink: name, storage, keyOfView: keyOfView)
            return try await deliver(request, of: name, held, changes, to: sink, expires: expires)
        }
        let subscription = try node.database.changes.subscribe(
            to: request.table, columns: request.columns, after: request.index.map(feedIndex),
            options: request.options)
        let keyed = try request.keyedChanges(
            of: subscription, in: node.database, storage: storage, keyOfView: keyOfView)
        let hold = await holds.begin(table: request.table, after: subscription.startIndex)
        defer { hold.end() }
        var delivery = ChangeDelivery(subscription, keyed: keyed, hold: hold, to: sink, node)
        try await sink.write(StreamMessage(schema: (keyed?.schema ?? subscription.schema).forRows))
        do {
            try await run(request, subscription, &delivery, sink.allowance, expires: expires)
        } catch let error as ChangeFeedError {
            // A stream has one schema. Who wants the other one, too, learns where it begins.
            if case .columnsChanged(let changed) = error {
                try await delivery.sendProgress(columnsChanged: changed)
            }
            throw EngineError.ending(
                error, table: request.table, index: delivery.index, nodeID: node.id)
        }
    }

    /// The columns that `subscribe` would send.
    package func schema(of request: ChangesRequest, keyOfView: (MaterializedView) -> [String]?)
        throws -> ArrowSchema
    {
        let storage = scratch(in: nil)
        if let name = request.options.sink {
            return try open(request, sink: name, storage, keyOfView: keyOfView).changes.schema
        }
        let subscription = try node.database.changes.subscribe(
            to: request.table, columns: request.columns, after: request.index,
            options: request.options)
        return try request.keyedChanges(
            of: subscription, in: node.database, storage: storage, keyOfView: keyOfView)?
            .schema ?? subscription.schema
    }

    private func scratch(in allowance: (any ReadAllowance)?) -> SubscriberScratch {
        SubscriberScratch(in: node.database) {
            guard let allowance else { return { byteCount in byteCount } }
            return allowance.makeLease()
        }
    }

    private func open(
        _ request: ChangesRequest, sink: String, _ storage: SubscriberScratch,
        keyOfView: (MaterializedView) -> [String]?
    ) throws -> (held: HeldChanges, changes: SinkChanges) {
        do {
            let held = try HeldChanges(
                of: request.table, sink: sink, after: request.index.map(feedIndex),
                options: request.options, in: node.database.changes)
            return try (
                held,
                SinkChanges(
                    held, key: request.key, in: node.database, storage: storage,
                    keyOfView: keyOfView)
            )
        } catch let error as SinkFeedError {
            throw EngineError.ending(
                error, table: request.table, sink: sink, index: request.index ?? 0)
        }
    }

    private func deliver(
        _ request: ChangesRequest, of name: String, _ held: HeldChanges, _ changes: SinkChanges,
        to sink: any MessageSink, expires: Bool
    ) async throws {
        var delivery = SinkDelivery(held, changes, to: sink, node)
        try await sink.write(StreamMessage(schema: changes.schema.forRows))
        do {
            try await run(request, held.subscription, &delivery, sink.allowance, expires: expires)
        } catch let error as SinkFeedError {
            if error == .columnsChanged {
                try await delivery.sendProgress(columnsChanged: delivery.index)
            }
            throw EngineError.ending(error, table: request.table, sink: name, index: delivery.index)
        } catch let error as ChangeFeedError {
            throw EngineError.ending(
                error, table: request.table, index: delivery.index, nodeID: node.id)
        } catch {
            throw changes.explained(error)
        }
    }

    private func run(
        _ request: ChangesRequest, _ subscription: ChangeSubscription,
        _ delivery: inout some Delivery, _ allowance: (any ReadAllowance)?, expires: Bool
    ) async throws {
        if request.includesSnapshot { try await delivery.sendSnapshot(request.snapshot) }
        guard !request.follows else {
            return try await follow(subscription, &delivery, allowance, expires: expires)
        }
        _ = try await delivery.sendChanges()
        if !delivery.isIndexReported { try await delivery.sendProgress(columnsChanged: nil) }
    }

    /// A client may resume after an entry that the database never receives, such as a change of the members.
    private func feedIndex(of index: RaftIndex) -> RaftIndex {
        index <= node.raft.appliedIndex ? min(index, node.database.lastApplied) : index
    }

    private func follow(
        _ subscription: ChangeSubscription, _ delivery: inout some Delivery,
        _ allowance: (any ReadAllowance)?, expires: Bool
    ) async throws {
        let end: Instant? = expires ? node.runtime.now + Self.durationMax : nil
        let timer = node.runtime.spawn {
            while (try? await node.runtime.sleep(for: Self.progressInterval)) != nil {
                subscription.wake()
            }
        }
        defer { timer.cancel() }
        // The barrier has its own task, because a stopping node may never receive the leader's answer.
        var barrier: Task<Void, Never>?
        defer { barrier?.cancel() }
        let outcome = NIOLockedValueBox<Result<Void, EngineError>?>(nil)
        subscription.wake()
        for await _ in subscription.signals {
            if let end, node.runtime.now > end {
                throw ChangeFeedError.interrupted("the subscription must authenticate again")
            }
            let confirmation = outcome.withLockedValue { $0.take() }
            if confirmation != nil { barrier = nil }
            let hasChanges = try await delivery.sendChanges()
            try await allowance?.rest()
            if hasChanges { continue }
            // Nothing is new only if the other nodes say so, too.
            if let confirmation {
                try confirmation.get()
                try await delivery.sendProgress(columnsChanged: nil)
            } else if barrier == nil {
                barrier = node.runtime.spawn { [weak subscription] in
                    var result: Result<Void, EngineError> = .success(())
                    do throws(EngineError) { try await node.barrier.linearize() } catch {
                        result = .failure(error)
                    }
                    outcome.withLockedValue { $0 = result }
                    subscription?.wake()
                }
            }
        }
        try Task.checkCancellation()
    }
}

extension EngineError {
    /// - Parameter index: how far the subscriber is.
    fileprivate static func ending(
        _ error: ChangeFeedError, table: String, index: UInt64, nodeID: UInt64
    ) -> Self {
        let table = JSONValue.quoted(table)
        let message: String
        switch error {
        case .forgotten(_, let begin):
            message =
                "node \(nodeID) no longer retains all changes of table \(table) after index \(index), only those after \(begin); read the table, then resume after the index of that read"
        case .unknown(_, let end):
            message =
                "the log ends at index \(end), before \(index): the index is from another cluster, or this cluster was restored from a backup; read table \(table) again, then resume after the index of that read"
        case .renamed(let changed):
            message =
                "table \(table) was renamed at index \(changed); read the table again, then resume after the index of that read, or, if it has the option keep_changes, resume after index \(index) under its new name"
        case .columnsChanged(let changed):
            message =
                "the columns of table \(table) changed at index \(changed); subscribe again after that index, or read the table, then resume after the index of that read"
        case .expired(let begin):
            message =
                "table \(table) keeps only its changes after index \(begin), not all after \(index); subscribe again with \"snapshot\": true, and raise keep_changes or keep_changes_bytes if subscribers need more time"
        case .journalRemoved:
            message =
                "the option keep_changes of table \(table) was reset, which discarded the changes that this subscription was reading after index \(index); subscribe again with \"snapshot\": true"
        case .shardsRecovered(let recovered):
            message =
                "lost shards were recovered at index \(recovered), so table \(table) may have lost rows and changes; subscribe again with a snapshot"
        case .replaced(let replaced):
            // Clients reload after this status, as they do after a drop.
            return Self(
                .notFound,
                "table \(table) was replaced at index \(replaced), or altered in a way that copies it, so its earlier changes do not continue; subscribe again with a snapshot",
                reason: .tableNotFound)
        case .dropped: return Self(.notFound, "table \(table) was dropped", reason: .tableNotFound)
        case .interrupted(let reason):
            return Self(.unavailable, "\(reason); resume after index \(index) on any node")
        }
        return Self(.outOfRange, message, reason: .changesUnavailable)
    }
}
