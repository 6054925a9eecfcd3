internal import MarbleDB

/// Chooses the value of `now()` for the views of a round.
struct ViewClock: Sendable {
    private let node: NodeContext
    private let check: ClockCheck

    init(_ node: NodeContext) {
        self.node = node
        check = ClockCheck(node, subject: "the time of materialized views")
    }

    /// Returns a time, once this node has all writes that were acknowledged before it.
    ///
    /// A second voter confirms the time, because a view would never return from the future of one fast clock.
    func read() async throws -> CommitTime {
        let time = try await check.confirm(node.runtime.wallTime)
        try await node.barrier.linearize()
        return time
    }

    /// See `ClockCheck.confirm`.
    func confirm(_ time: CommitTime) async throws -> CommitTime { try await check.confirm(time) }

    /// Raises a reading to the times that some views, or those that they replace, have already reached.
    func time(_ reading: CommitTime, for refreshers: [ViewRefresher]) -> CommitTime {
        let catalog = node.database.catalog
        let replaced = refreshers.filter { !$0.view.isPublished }.compactMap {
            catalog.views.owner(of: $0.view.name).flatMap(catalog.progress)
        }
        return (refreshers.map(\.progress) + replaced).compactMap(\.position.clock).reduce(
            reading, max)
    }
}
