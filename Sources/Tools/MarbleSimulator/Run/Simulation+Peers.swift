internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Nodes call and greet each other, and find out by themselves whether they may vote, or were removed.
extension Simulation {
    private static let greetingTimeout: VirtualNanoseconds = .milliseconds(200)

    /// Carries out what a node's records of its peers ask for, and then what its driver does.
    func settleWithPeers(_ node: SimulatedNode) {
        guard let process = node.process else { return }
        for action in process.peers.takeActions() where node.process === process {
            carryOut(action, node, process)
        }
        settle(node)
    }

    private func carryOut(
        _ action: PeerRecords.Action, _ node: SimulatedNode, _ process: NodeProcess
    ) {
        switch action {
        case .save(let identity):
            process.unsavedIdentity = identity
            schedule(
                .identityWrite(node: node.id, incarnation: node.incarnation), in: diskDelay(node))
        case .allowVoting:
            note("node \(node.id) may vote")
            if node.hasLostPromises { regainsVote(node, process) }
            if !node.hasVoted { checkIsKnown(node, process) }
            node.hasVoted = true
            process.driver.allowVoting(now: instant(on: node))
        case .forbidVoting(let loss):
            note("node \(node.id) is a learner: \(loss)")
            // A peer that was out of reach may know yet another start that an old copy lacks.
            if !node.hasLostPromises, !(node.wasOldCopy && [.laterStarts, .earlier].contains(loss))
            {
                checker.fail(
                    .whoMayVote, "node \(node.id) has lost nothing, but reports that \(loss)")
            }
            countRare(loss)
            process.driver.forbidVoting(now: instant(on: node))
            schedule(.rejoin(node: node.id, incarnation: node.incarnation), in: 1)
        case .reconnect(let peer): breakLink(of: node, to: peer, in: 1)
        case .answer(let token, let caller, let result):
            if case .success = result, process.savedIdentity.incarnation(of: caller) == nil {
                checker.fail(
                    .peersAreRecognised,
                    "node \(node.id) answers node \(caller), which its disk doesn't know")
            }
            guard let attempt = process.callers.removeValue(forKey: token),
                let delay = network.delay(from: node.id, to: caller)
            else { return }
            let answer = result.map { reply in
                var reply = reply
                reply.acknowledged = process.driver.acknowledgement(of: caller)
                return RaftEnvelope(hello: reply).encoded()
            }
            schedule(.answer(attempt, answer, incarnation: node.incarnation), in: delay)
        case .connect(let peer, _):
            process.links[peer] = SimulatedLink(
                attempt: .init(node: node.id, incarnation: node.incarnation, peer: peer, number: 0))
            dial(peer, process)
        case .peerIsUp(let peer, _):
            guard process.links[peer]?.phase == .pausing else { return }
            process.links[peer]?.pause = SimulatedLink.shortestPause
            dial(peer, process)
        case .disconnect(let peer):
            process.links[peer] = nil
            process.ports.reachable.remove(peer)
            if let link = existingNode(peer)?.process?.links[node.id], link.phase != .pausing,
                let delay = network.delay(from: node.id, to: peer)
            {
                let notice = process.peers.removalNotice(for: peer)
                schedule(.answer(link.attempt, .failure(notice), incarnation: 0), in: delay)
            }
        case .began(let peers):
            meet(.majorityBegins)
            for peer in peers { breakLink(of: node, to: peer, in: 1) }
        case .peerIsOldCopy, .peerMoved, .halt: break
        case .fail(let error), .stop(let error): stop(node, error)
        }
    }

    func rejoin(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation), process.peers.isRegainingVote else { return }
        VoteRecovery.step(&process.peers, root: process.driver, now: instant(on: node(id)))
        schedule(.rejoin(node: id, incarnation: incarnation), in: .milliseconds(20))
        settleWithPeers(node(id))
    }

    private func regainsVote(_ node: SimulatedNode, _ process: NodeProcess) {
        meet(.voteRegained)
        checker.regainsVote(node.id, persistedIndex: process.driver.core.persistedIndex)
        (node.hasLostPromises, node.isOldCopy) = (false, false)
        // The cluster tolerates the next loss, on any node.
        node.hasBadDisk = node.hasFlippedBits || node.wasOldCopy || node.wasWiped
    }

    /// Before a founder first votes, the others can tell should it lose its disk.
    private func checkIsKnown(_ node: SimulatedNode, _ process: NodeProcess) {
        guard node.id <= configuration.nodeCount else { return }
        let unaware = nodes.prefix(configuration.nodeCount).filter { peer in
            peer !== node && !peer.hasBadDisk && !members.hasRemoved(peer.id)
                && process.driver.members[peer.id] != nil
                && peer.identity?.incarnation(of: node.id) != process.peers.identity.incarnation
        }
        guard let peer = unaware.first else { return }
        let isOfFirstMajority = process.peers.identity.firstMajority != nil && !process.peers.isLate
        if isOfFirstMajority, 2 * unaware.count < configuration.nodeCount { return }
        checker.fail(.peersAreRecognised, "node \(node.id) votes before node \(peer.id) knows it")
    }

    /// Only a node that was removed has a reason to.
    func stop(_ node: SimulatedNode, _ error: RaftError) {
        note("node \(node.id) stops: \(error.message)")
        guard members.hasRemoved(node.id) else {
            return checker.fail(.progress, "node \(node.id) stops: \(error.message)")
        }
        meet(.removedNodeStops)
        node.isRetired = true
        crash(node)
    }

    func writeIdentity(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation) else { return }
        let node = node(id)
        do throws(RaftError) {
            try process.unsavedIdentity?.save(
                fileSystem: node.disk, directory: NodeProcess.directory)
            process.savedIdentity = process.unsavedIdentity ?? process.savedIdentity
            process.peers.saveEnded(isSaved: true)
        } catch {
            guard error.code == .noSpace, !node.disk.isStopped else { return crash(node) }
            meet(.identityWithoutSpace)
            process.peers.saveEnded(isSaved: false)
            schedule(.identityRetry(node: id, incarnation: incarnation), in: .milliseconds(150))
        }
        settleWithPeers(node)
    }

    // MARK: Links

    /// The process whose current connection an event is about.
    private func caller(_ attempt: SimulatedLink.Attempt) -> NodeProcess? {
        let process = process(attempt.node, attempt.incarnation)
        return process?.links[attempt.peer]?.attempt.number == attempt.number ? process : nil
    }

    func redial(_ attempt: SimulatedLink.Attempt) {
        guard let process = caller(attempt) else { return }
        dial(attempt.peer, process)
    }

    private func dial(_ peer: RaftNodeID, _ process: NodeProcess) {
        process.attemptCount += 1
        process.links[peer]?.attempt.number = process.attemptCount
        process.links[peer]?.phase = .greeting
        guard let attempt = process.links[peer]?.attempt else { return }
        schedule(.greetingTimeout(attempt), in: Self.greetingTimeout)
        guard let delay = network.delay(from: attempt.node, to: peer) else { return }
        schedule(.greeting(attempt, RaftEnvelope(hello: process.peers.hello).encoded()), in: delay)
    }

    /// On the peer that is called.
    func greet(_ attempt: SimulatedLink.Attempt, _ bytes: ByteBuffer) {
        guard network.carries(from: attempt.node, to: attempt.peer) else { return }
        guard let node = existingNode(attempt.peer), let process = node.process else {
            guard let delay = network.delay(from: attempt.peer, to: attempt.node) else { return }
            return schedule(.connectionBroke(attempt), in: delay)
        }
        guard let hello = hello(in: bytes) else { return }
        process.callers[UInt64(step)] = attempt
        process.peers.greeted(hello, token: UInt64(step), isCallable: true)
        settleWithPeers(node)
    }

    private func hello(in bytes: ByteBuffer) -> RaftHello? {
        let hello = try? RaftEnvelope(decoding: bytes).hello
        if hello == nil { checker.fail(.wholeMessagesAreRead, "a greeting is refused") }
        return hello
    }

    func answered(
        _ attempt: SimulatedLink.Attempt, _ answer: Result<ByteBuffer, PeerRecords.Refusal>,
        by incarnation: UInt64
    ) {
        let (node, peer) = (node(attempt.node), attempt.peer)
        guard let process = caller(attempt), network.carries(from: peer, to: node.id) else {
            return
        }
        switch answer {
        case .failure(let refusal):
            note("node \(peer) refuses node \(node.id): \(refusal.message)")
            if refusal.kind == .secondCluster {
                checker.fail(.peersAreRecognised, refusal.message)
            }
            if refusal.kind == .removed { process.peers.wasRemoved() }
            return connectionBroke(attempt)
        case .success(let bytes):
            guard process.links[peer]?.phase == .greeting, let hello = hello(in: bytes) else {
                return
            }
            let outcome = process.peers.answered(
                hello, by: peer, at: SimulatedNode.endpoint(peer), core: process.driver.core)
            guard outcome == .open else { return connectionBroke(attempt) }
            process.links[peer]?.phase = .open(incarnation)
            process.links[peer]?.pause = SimulatedLink.shortestPause
            process.ports.reachable.insert(peer)
            process.driver.peerReachable(peer, now: instant(on: node))
            if let estimate = links.estimate { process.driver.setLink(estimate, to: peer) }
            linkQueues.reset(from: node.id, to: peer)
            settleWithPeers(node)
        }
    }

    /// Whether a connection still waits for the answer to its greeting.
    func isGreeting(_ attempt: SimulatedLink.Attempt) -> Bool {
        caller(attempt)?.links[attempt.peer]?.phase == .greeting
    }

    func connectionBroke(_ attempt: SimulatedLink.Attempt) {
        let (node, peer) = (node(attempt.node), attempt.peer)
        guard let process = caller(attempt), var link = process.links[peer], link.phase != .pausing
        else { return }
        link.phase = .pausing
        schedule(.redial(attempt), in: link.pause)
        link.pause = min(link.pause * 2, SimulatedLink.longestPause)
        process.links[peer] = link
        process.ports.reachable.remove(peer)
        process.peers.linkBroke(to: peer, reason: "the connection broke")
        process.driver.peerUnreachable(peer, now: instant(on: node))
        if existingNode(peer)?.process == nil {
            process.driver.peerHasEnded(peer, now: instant(on: node))
        }
        settleWithPeers(node)
    }

    /// Has a node notice after a while that its connection to a peer broke.
    func breakLink(of node: SimulatedNode, to peer: RaftNodeID, in delay: VirtualNanoseconds) {
        guard let link = node.process?.links[peer], link.phase != .pausing else { return }
        schedule(.connectionBroke(link.attempt), in: delay)
    }

    // MARK: Members

    /// A change of the members is committed. Those that it has taken in get their identity, and are started.
    func membersSettled(_ settled: RaftMembers, at index: RaftIndex, by leader: NodeProcess) {
        guard index > membersIndex else { return }
        (members, membersIndex) = (settled, index)
        while nodes.count < settled.lastNodeID {
            let node = addNode(isWitness: settled[RaftNodeID(nodes.count + 1)]?.isWitness == true)
            let identity = NodeIdentity.joining(
                as: node.id, settled, peers: leader.peers.introductions,
                settings: settings(of: node), incarnation: drawID())
            try? node.disk.createDirectory(NodeProcess.directory)
            try? node.disk.syncDirectory("/")
            try? identity.save(fileSystem: node.disk, directory: NodeProcess.directory)
            meet(.nodeJoined)
            schedule(
                .restart(node: node.id, incarnation: node.incarnation),
                in: nodeRandom.next(below: .milliseconds(200)) + 1)
        }
    }

    func settings(of node: SimulatedNode) -> MemberSettings {
        var settings = MemberSettings(
            clusterID: "simulated", founders: founders, endpoint: SimulatedNode.endpoint(node.id))
        settings.isJoining = node.id > configuration.nodeCount
        settings.isNewCluster = profile.isNewCluster && node.id % 2 == 0 && !node.hasLostPromises
        settings.leaseReads = profile.leaseReads
        return settings
    }

    /// An incarnation, or a start's ID.
    func drawID() -> UInt64 { nodeRandom.next(below: UInt64(Int64.max)) + 1 }
}
