internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Slow links, and runs that have large entries instead of faults.
extension Simulation {
    /// How long a batch waits for its link's bandwidth.
    func queueDelay(of batch: RaftBatch, from: RaftNodeID, to: RaftNodeID) -> VirtualNanoseconds {
        guard healedToken == nil else { return 0 }
        let passage = linkQueues.pass(batch, from: from, to: to, now: now)
        if passage.waitsForFailover { meet(.pathFailover) }
        if passage.usesHealedPath { meet(.pathHealed) }
        if passage.overtakesBulk, batch.messages.contains(where: { $0.transitIndex > 0 }) {
            meet(.heartbeatOvertakes)
        }
        if links.isLoadOnly, passage.delay > .milliseconds(300) { meet(.entryOutlastsTimeout) }
        return passage.delay
    }

    /// Begins the load once every node votes and has acknowledged an entry of a leader that will stay.
    func beginLoadIfDue() {
        guard links.isLoadOnly, load == nil, let leader = nodes.first(where: \.isLeading),
            !leader.isWitness, let core = leader.process?.driver.core,
            nodes.allSatisfy({ node in
                guard let process = node.process, let progress = core.progress(of: node.id)
                else { return false }
                return process.driver.core.mayVote && progress.state == .replicate
                    && process.ports.reachable.count == nodes.count - 1
                    && progress.matchIndex > 0
            })
        else { return }
        note("the load begins")
        load = LoadChecker(start: history.passTime(), firstToken: checker.proposals.lastToken + 1)
    }

    func drawFillByteCount() -> Int {
        let isLarge = load != nil && clientRandom.chance(1, in: 5)
        let limit = isLarge ? LinkProfile.largePayloadByteCount : profile.payloadByteCountMax
        return Int(clientRandom.next(below: limit + 1))
    }

    func report(disruption: String?) {
        if let disruption { checker.fail(.loadIsHarmless, disruption) }
    }
}
