internal import MarbleRaft
internal import MarbleReplication

/// Situations in which protocols break, and which chance finds seldom. A long run that never meets one shows little.
package enum RareSituation: String, CaseIterable, Sendable {
    case entriesReplaced = "a follower's entries replaced by a new leader's"
    case appendRejected = "a log that conflicts with the leader's"
    case electionByTransfer = "an election by transfer"
    case leaderDeposed = "a leader deposed by a later term"
    case impairedLeader = "a leader with a full or stalled disk transfers leadership"
    case snapshotResumed = "a broken snapshot transfer resumed"
    case snapshotDamaged = "a part of a snapshot with a flipped bit"
    case logSetAside = "a damaged log set aside"
    case snapshotReplaced = "a damaged snapshot replaced by a peer's"
    case snapshotRemade = "a damaged snapshot recreated for a peer"
    case startFromCheckpoint = "a start with a durable state machine"
    case snapshotOnDemand = "a durable state machine's snapshot created for a peer"
    case messageRefused = "a truncated message refused"
    case readForwarded = "a follower's read"
    case readPolled = "a leader answers a follower that polls the voters"
    case heartbeatOvertakes = "a heartbeat overtakes entries"
    case entryOutlastsTimeout = "an entry in transit for longer than any election timeout"
    case pathFailover = "a message waits because a path went silent"
    case pathHealed = "a message uses a path that has healed"
    case changeInherited = "a leader finds a joint membership"
    case changeRolledBack = "a membership change rolled back"
    case leaderRemoved = "a leader removes itself"
    case majorityBegins = "a majority bootstraps the cluster"
    case nodeJoined = "a new node joins"
    case removedNodeStops = "a removed node learns of its removal and stops"
    case identityWithoutSpace = "no space to record a peer"
    case newDirectoryFound = "a node finds that its directory is new"
    case lostLogFound = "a node finds that its log is missing"
    case oldCopyFound = "a node finds that its directory is an old copy"
    case voteRegained = "a node that has lost durable state regains its vote"
    case writeWithMinorityDown = "a write with a minority down"
    case witnessLeads = "a witness leads until it can transfer leadership"
}

extension Simulation {
    /// Counts what a message shows.
    func countRare(_ message: RaftMessage) {
        switch message.body {
        case .appendResponse(let response):
            if case .rejected = response.outcome { meet(.appendRejected) }
        case .voteRequest(_, _, let isLeadershipTransfer):
            if isLeadershipTransfer { meet(.electionByTransfer) }
        case .timeoutNow:
            if node(message.from).process?.driver.core.isImpaired == true { meet(.impairedLeader) }
        case .readIndexRequest: meet(.readForwarded)
        case .readIndexResponse: if message.readEvidence.commitIndex > 0 { meet(.readPolled) }
        default: break
        }
    }

    /// Counts what a change of role shows.
    func countRare(_ node: SimulatedNode, _ core: RaftCore) {
        let ledBefore = node.isLeading
        node.isLeading = core.role == .leader
        if node.isLeading != ledBefore { node.deposedAt = ledBefore ? now : nil }
        if node.isLeading {
            if !ledBefore, core.membership.isJoint { meet(.changeInherited) }
            if !ledBefore, node.isWitness { meet(.witnessLeads) }
        } else if ledBefore {
            meet(core.isElector ? .leaderDeposed : .leaderRemoved)
        }
    }

    func countRare(_ loss: VotingEligibility.Loss) {
        switch loss {
        case .directory: meet(.newDirectoryFound)
        case .log: meet(.lostLogFound)
        case .damagedLog: meet(.logSetAside)
        case .laterStarts: meet(.oldCopyFound)
        case .entries, .earlier: break
        }
    }

    func meet(_ situation: RareSituation) {
        counts.rare[situation, default: 0] += 1
    }
}
