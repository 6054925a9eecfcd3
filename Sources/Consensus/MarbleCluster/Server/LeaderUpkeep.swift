internal import Logging
internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// The periodic work of the root's leader that follows from its peers' greetings. It is confined to the group's event loop.
final class LeaderUpkeep {
    private let records: NIOLockedValueBox<PeerRecords>
    private let links: PeerLinks
    private let logger: Logger
    private var handover: LeaderHandover

    init(
        records: NIOLockedValueBox<PeerRecords>, links: PeerLinks, electionTimeout: Duration,
        logger: Logger
    ) {
        self.records = records
        self.links = links
        self.logger = logger
        handover = LeaderHandover(electionTimeout: electionTimeout)
    }

    /// Does nothing unless this node leads `group`.
    func run(_ group: RaftGroup) {
        makeWay(group)
        recordMoves(group)
    }

    /// Hands leadership to a member that outranks this leader and is able to lead.
    private func makeWay(_ group: RaftGroup) {
        let now = RaftGroup.now()
        guard let driver = group.driver, driver.core.role == .leader else { return }
        let (own, preferences) = records.withLockedValue {
            (LeaderPreference($0.hello), $0.preferences)
        }
        guard
            let target = handover.target(
                for: driver, own: own, peers: preferences, links: links.estimates, now: now)
        else { return }
        logger.info(
            preferences[target]?.isInLeaderZone != own.isInLeaderZone
                ? "transferring leadership to a member in the leader zone"
                : "transferring leadership to a member with a higher priority",
            metadata: ["node": "\(target)"])
        group.input { _ = $0.transferLeadership(to: target, now: now) }
    }

    /// Writes the current endpoints of this leader and of the peers that it reaches into the membership, so that nodes that have
    /// all moved find each other.
    private func recordMoves(_ group: RaftGroup) {
        guard let driver = group.driver, driver.core.role == .leader, driver.areMembersSettled,
            records.withLockedValue({ $0.memberFeatures }).contains(.members)
        else { return }
        let members = records.withLockedValue { $0.moving(driver.members) }
        guard members != driver.members else { return }
        // If the change is refused, the next run repeats it.
        group.input { _ = $0.changeMembers(to: members, now: RaftGroup.now()) }
    }
}
