internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// Performs the actions that read, and keeps the pins and subscriptions that stay open.
final class ReadClients: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private static let openCountMax: Int = 3

    private let context: WorkloadContext
    private var pins: [RaftIndex] = []
    /// Those that no action is using.
    private var feeds: [WorkloadFeed] = []

    init(_ context: WorkloadContext) { self.context = context }

    func perform(
        _ kind: WorkloadPlan.ReadKind, on table: KnownTable, node: SimulatedCluster.Node,
        _ draws: inout WorkloadDraws
    ) async {
        let scans = ScanClient(context: context, node: node)
        switch kind {
        case .lookup:
            for _ in 0..<3 { await scans.scan(table, where: draws.filter(on: table.definition)) }
        case .pin: await pin(on: node)
        case .readPin:
            if let index = draws.pickIfAny(pins) { await scans.scan(table.name, pinnedAt: index) }
        case .restore:
            if pins.isEmpty { await pin(on: node) }
            if let index = pins.last {
                await RestoreClient(context: context, node: node, index: index).restore()
            }
        case .subscribe:
            guard feeds.count < Self.openCountMax,
                let feed = await WorkloadFeed(of: table, on: node, context, &draws)
            else { return }
            feeds.append(feed)
        case .resumeFeeds: await resumeFeeds(on: node, follows: draws.oneIn(2))
        }
    }

    /// Moves the subscribers to a node, where they catch up.
    func resumeFeeds(on node: SimulatedCluster.Node, follows: Bool) async {
        for feed in exchange(&feeds, with: []) where await feed.catchUp(on: node) {
            if follows { feed.follow(on: node) }
            feeds.append(feed)
        }
    }

    private func pin(on node: SimulatedCluster.Node) async {
        let index: RaftIndex? = await context.read("pin", on: node) {
            try await $0.catalog.apply(.pin(seconds: 60, extending: nil, purpose: .client)).index
        }
        guard let index else { return }
        context.history.note("node \(node.id): pin -> index \(index)")
        pins.append(index)
        guard pins.count >= Self.openCountMax else { return }
        let oldest: RaftIndex = pins.removeFirst()
        _ = await context.read("unpin", on: node) {
            try await $0.catalog.apply(.unpin(index: oldest, purpose: .client))
        }
    }
}
