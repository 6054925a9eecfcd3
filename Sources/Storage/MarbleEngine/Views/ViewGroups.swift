internal import MarbleDB

/// Decides which materialized views are refreshed together (`docs/internals/view-groups.md`).
///
/// A *group* consists of the views with one interval that share a source or read each other, directly or through other members.
struct ViewGroups: Sendable {
    let views: MaterializedViews
    /// False while a member of the cluster refreshes each view by itself.
    let isEnabled: Bool
    /// By the IDs of their members.
    private var groups: [String: [MaterializedView]] = [:]
    private var slots: [String: UInt16] = [:]
    /// A view has a higher rank than its sources.
    private var ranks: [String: Int] = [:]
    private var clockFollowers: Set<String> = []

    init(_ views: MaterializedViews, isEnabled: Bool) {
        (self.views, self.isEnabled) = (views, isEnabled)
        guard isEnabled else { return }
        let all = views.withUpstream(views.all)
        for (rank, view) in all.enumerated() { ranks[view.id] = rank }
        for view in all
        where view.readsClock || views.sourceViews(of: view).contains(where: followsClock) {
            clockFollowers.insert(view.id)
        }
        func links(_ view: MaterializedView) -> [String] {
            (view.sources.map(\.table) + [view.table]).map { "\(view.intervalMilliseconds) \($0)" }
        }
        for group in Self.components(of: all, linkedBy: links) {
            for view in group { groups[view.id] = group }
        }
        let families = Self.components(of: all) {
            links($0) + [$0.id] + views.sourceViews(of: $0).map(\.id)
        }
        for family in families {
            let slot = family.filter(\.isPublished).map(\.slot).min()
            for view in family { slots[view.id] = slot }
        }
    }

    /// Views that can be in one round have the same slot, so that one node refreshes them.
    func slot(of view: MaterializedView) -> UInt16 { slots[view.id] ?? view.slot }

    /// Whether a view or an upstream one reads the clock. Its rounds include all such upstream views, so that they have one time.
    func followsClock(_ view: MaterializedView) -> Bool { clockFollowers.contains(view.id) }

    /// Whether a view may be refreshed only at an index whose writes all its upstream views have.
    func needsCurrentSources(_ view: MaterializedView) -> Bool {
        isEnabled && views.rejectsStaleSources(view) || followsClock(view)
    }

    /// The members of a round, each after its sources: some views, their groups, and the upstream views that any of those need.
    ///
    /// A view is omitted if it isn't available, or needs one that isn't.
    func round(
        for wanted: [MaterializedView], isAvailable: (MaterializedView) -> Bool,
        hasAllWrites: (MaterializedView) -> Bool
    ) -> [MaterializedView] {
        var (members, seen): ([String: MaterializedView], Set<String>) = ([:], [])
        func needs(_ view: MaterializedView) -> [MaterializedView] {
            guard needsCurrentSources(view) else { return [] }
            return views.withUpstream(views.sourceViews(of: view)).filter { upstream in
                followsClock(upstream) || !hasAllWrites(upstream)
                    || views.withUpstream([upstream]).contains {
                        $0.isVolatile && members[$0.id] != nil
                    }
            }
        }
        func canJoin(_ view: MaterializedView) -> Bool {
            isAvailable(view) && needs(view).allSatisfy(isAvailable)
        }
        var added = wanted.filter(canJoin)
        while !added.isEmpty {
            for view in added where !seen.contains(view.id) {
                for other in groups[view.id] ?? [view] {
                    seen.insert(other.id)
                    if canJoin(other) { members[other.id] = other }
                }
            }
            added = ordered(members).flatMap(needs).filter { !seen.contains($0.id) }
        }
        return ordered(members).filter(canJoin)
    }

    private func ordered(_ members: [String: MaterializedView]) -> [MaterializedView] {
        members.keys.map { (ranks[$0] ?? 0, $0) }.sorted(by: <).compactMap { members[$0.1] }
    }

    /// Divides views into the sets that common links connect.
    private static func components(
        of views: [MaterializedView], linkedBy links: (MaterializedView) -> [String]
    ) -> [[MaterializedView]] {
        var holders: [String: [MaterializedView]] = [:]
        for view in views { for link in links(view) { holders[link, default: []].append(view) } }
        var (components, seen): ([[MaterializedView]], Set<String>) = ([], [])
        for first in views where !seen.contains(first.id) {
            var (component, open): ([MaterializedView], [MaterializedView]) = ([], [first])
            while let view = open.popLast() {
                guard seen.insert(view.id).inserted else { continue }
                component.append(view)
                for link in links(view) { open += holders.removeValue(forKey: link) ?? [] }
            }
            components.append(component)
        }
        return components
    }
}

extension MaterializedViews {
    /// Whether a source that lacks writes could give a view rows that its query never had.
    ///
    /// A volatile query can select a rollup's buckets by their age, and would then present incomplete ones as final.
    func rejectsStaleSources(_ view: MaterializedView) -> Bool {
        view.sources.count > 1
            || view.isVolatile && withUpstream(sourceViews(of: view)).contains { $0.freeze != nil }
    }
}
