/// How much a node is preferred as the root's leader.
///
/// A node's rank depends only on its own settings, which it advertises. All nodes therefore agree
/// on the order, and leadership can't move in a circle even if their settings differ.
package struct LeaderPreference: Sendable, Equatable {
    package var zones: ZoneSettings
    package var priority: UInt64

    package init(_ hello: RaftHello) {
        zones = ZoneSettings(zone: hello.zone, leaderZone: hello.leaderZone)
        priority = hello.leaderPriority
    }

    package var isInLeaderZone: Bool { !zones.zone.isEmpty && zones.zone == zones.leaderZone }

    /// The leader zone takes precedence over the priority.
    package func outranks(_ other: LeaderPreference) -> Bool {
        isInLeaderZone == other.isInLeaderZone ? priority > other.priority : isInLeaderZone
    }
}
