internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// A ticket or command for what is written to a table:
/// `{"changes": table, "after": index, "columns": […], "follow": false}`.
struct ChangesRequest {
    var table: String
    /// The entry of the log after which the changes begin; 0 for the table's beginning, nil for now.
    var index: UInt64?
    var columns: [String]?
    /// Whether to go on with what is written from now on.
    var follows = true

    init(table: String) { self.table = table }

    init(_ reader: JSONObjectReader) throws {
        var reader = reader
        table = try reader.requiredString("changes")
        index = try reader.count("after").map(UInt64.init)
        columns = try reader.strings("columns")
        follows = try reader.bool("follow") ?? true
        try reader.finish()
        guard follows || index != nil else {
            throw FlightError(
                .invalidArgument,
                "\"follow\": false needs \"after\": the index after which to return changes")
        }
    }

    /// The request as a ticket's text.
    var json: ByteBuffer {
        JSONWriter.object { writer in
            writer.member("changes", table)
            if let index { writer.member("after", index) }
            if let columns {
                writer.key("columns")
                writer.array(columns) { $0.value($1) }
            }
            if !follows { writer.member("follow", false) }
        }
    }
}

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
            to: request.table, columns: request.columns, after: request.index)
        var index = subscription.startIndex
        let hold = await holds.begin(table: request.table, after: index)
        defer { hold.end() }
        try await writer.write(FlightData(schema: subscription.schema.withoutPandasRangeLabels))
        guard request.follows else {
            let isRead = try await send(subscription, request, hold, from: &index, to: writer)
            if !isRead { try await writer.write(progress(index, subscription)) }
            return
        }
        let end = context.identity.map { _ in ContinuousClock.now + Self.durationMax }
        let timer = Task {
            while (try? await Task.sleep(for: Self.progressInterval)) != nil { subscription.wake() }
        }
        defer { timer.cancel() }
        subscription.wake()
        for await _ in subscription.signals {
            if try await send(subscription, request, hold, from: &index, to: writer) { continue }
            if let end, ContinuousClock.now > end {
                throw FlightError(
                    ChangeFeedError.interrupted("the subscription must authenticate again"),
                    table: request.table, index: index, nodeID: router.nodeID)
            }
            // Nothing is new only if the other nodes say so, too.
            try await barrier.linearize()
            if try await send(subscription, request, hold, from: &index, to: writer) { continue }
            try await writer.write(progress(index, subscription))
        }
        try Task.checkCancellation()
    }

    /// Sends all that there is after an entry.
    ///
    /// - Returns: whether there was anything.
    private func send(
        _ subscription: ChangeSubscription, _ request: ChangesRequest, _ hold: ChangeHolds.Hold,
        from index: inout UInt64, to writer: FlightWriter<FlightData>
    ) async throws -> Bool {
        var hasSent = false
        while true {
            let window = try await window(of: subscription, after: index, request, for: writer)
            hold.advance(to: window.end)
            for batch in try subscription.batches(of: window) {
                var message = FlightData(batch: batch.rows)
                message.appMetadata = Self.progress(batch.index)
                try await writer.write(message)
                hasSent = true
            }
            guard window.end > index else { return hasSent }
            index = window.end
        }
    }

    /// The next changes, with the rows of all shards.
    private func window(
        of subscription: ChangeSubscription, after index: UInt64, _ request: ChangesRequest,
        for writer: FlightWriter<FlightData>
    ) async throws -> ChangeWindow {
        do {
            var window = try subscription.window(after: index)
            guard window.gap != nil else { return window }
            var search = ShardSearch(router)
            try await RemoteChanges(table: request.table, columns: request.columns)
                .fill(&window, schema: subscription.columns, &search)
            guard let gap = window.gap else { return window }
            // The other nodes discard the changes of a table that is dropped or renamed, and may be ahead of this node.
            try await barrier.linearize()
            _ = try subscription.window(after: index)
            throw failure(for: gap, search, table: request.table, index: index)
        } catch let error as ChangeFeedError {
            // A stream has one schema. Who wants the other one, too, learns where it begins.
            if case .columnsChanged(let changed) = error {
                let end = Self.progress(index, columnsChanged: changed)
                try await writer.write(FlightData(summary: end, schema: subscription.schema))
            }
            throw FlightError(error, table: request.table, index: index, nodeID: router.nodeID)
        }
    }

    private func failure(
        for gap: ChangeGap, _ search: ShardSearch, table: String, index: UInt64
    ) -> FlightError {
        if var error = search.outage(of: gap.shards) {
            error.message += "; then resume after index \(index) on any node"
            return error
        }
        return FlightError(
            .outOfRange,
            "the nodes no longer retain all changes of table \(JSONValue.quoted(table)) in \(gap.shards) after index \(index); read the table, then resume after the index of that read",
            reason: .changesUnavailable)
    }

    private func progress(_ index: UInt64, _ subscription: ChangeSubscription) -> FlightData {
        FlightData(summary: Self.progress(index), schema: subscription.schema)
    }

    private static func progress(
        _ index: UInt64, columnsChanged: UInt64? = nil
    ) -> ByteBuffer {
        JSONWriter.object { writer in
            writer.member("index", index)
            if let columnsChanged { writer.member("columns_changed", columnsChanged) }
        }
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
                "table \(table) was renamed at index \(changed); read the table again, then resume after the index of that read",
                reason: .changesUnavailable
            )
        case .columnsChanged(let changed):
            self.init(
                .outOfRange,
                "the columns of table \(table) changed at index \(changed); subscribe again after that index, or read the table, then resume after the index of that read",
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
