internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Injects faults.
extension Simulation {
    func strike() {
        guard healedToken == nil else { return }
        guard !cutOffPair() else { return schedule(.fault, in: .milliseconds(500)) }
        let kind = pickFault()
        note("fault: \(kind)")
        cause(kind)
        schedule(.fault, in: faultRandom.next(below: profile.faultIntervalMax) + 1)
    }

    /// A leader that has just been elected, or has just committed, is where protocols break; chance
    /// alone finds these moments too seldom.
    func considerFaultAtMoment(_ node: SimulatedNode, perMille: UInt64) {
        guard healedToken == nil, faultRandom.chance(perMille, in: 1000) else { return }
        schedule(.faultAtMoment(node: node.id, incarnation: node.incarnation), in: 1)
    }

    /// An operator whose change was refused tries again when the cluster works.
    func retryChange(_ node: SimulatedNode) {
        guard isChangeOverdue, healedToken == nil else { return }
        isChangeOverdue = !changeMembers(node)
    }

    func strikeAtMoment(_ node: SimulatedNode) {
        guard healedToken == nil else { return }
        if faultRandom.chance(1, in: 2) {
            counts.partitions += 1
            network.cut(between: [node.id], and: nodes.map(\.id))
        } else {
            crash(node)
            node.incarnationHeard = node.incarnation
        }
    }

    private func pickFault() -> FaultKind {
        guard profile.weightSum > 0 else { return .crash }
        var point = faultRandom.next(below: profile.weightSum)
        for (kind, weight) in profile.weights {
            if point < weight { return kind }
            point -= weight
        }
        return .crash
    }

    private func cause(_ kind: FaultKind) {
        switch kind {
        case .crash: crashIfRunning(anyNode())
        case .crashLeader: crashIfRunning(leaderOrAny())
        case .crashWithinDiskOperation:
            anyNode().arm(.stop, operationsFromNow: Int(faultRandom.next(below: 12)))
        case .powerFailure:
            let isTotal = faultRandom.chance(1, in: 2)
            for node in nodes where isTotal || faultRandom.chance(2, in: 3) {
                if node.process != nil { crash(node, withMachine: true) }
            }
        case .partition, .isolate, .oneWay: cutLinks(kind)
        case .healNetwork: network.heal()
        case .pause:
            let node = faultRandom.chance(1, in: 2) ? leaderOrAny() : anyNode()
            guard node.process != nil else { return }
            node.pausedUntil = now + .milliseconds(20 + faultRandom.next(below: 800))
        case .diskError:
            let fault: VirtualFault = faultRandom.chance(1, in: 3) ? .noSpace : .ioError
            anyNode().arm(fault, operationsFromNow: Int(faultRandom.next(below: 12)))
        case .fullDisk: fill(faultRandom.chance(1, in: 2) ? leaderOrAny() : anyNode())
        case .hangDisk:
            let node = faultRandom.chance(1, in: 2) ? leaderOrAny() : anyNode()
            node.diskHangsUntil = now + .milliseconds(50 + faultRandom.next(below: 1500))
        case .transferLeadership: transferLeadership()
        case .connectionBreak:
            breakLink(of: anyNode(), to: anyNode().id, in: 1)
        case .wipeDisk: wipeDisk(anyNode())
        case .loseLog: loseLog(anyNode())
        case .oldCopy: copyOrPutBack(nodes.first { $0.oldCopy != nil } ?? anyNode())
        case .flipBit: flipBit(faultRandom.chance(1, in: 2) ? leaderOrAny() : anyNode())
        case .changeMembers: isChangeOverdue = !changeMembers(leaderOrAny())
        }
    }

    private func anyNode() -> SimulatedNode {
        let inService = nodes.filter { !$0.isRetired }
        return inService[Int(faultRandom.next(below: UInt64(inService.count)))]
    }

    private func leaderOrAny() -> SimulatedNode {
        let leading = nodes.filter { $0.process?.driver.core.role == .leader }
        guard !leading.isEmpty else { return anyNode() }
        return leading[Int(faultRandom.next(below: UInt64(leading.count)))]
    }

    private func crashIfRunning(_ node: SimulatedNode) {
        if node.process != nil { crash(node) }
    }

    private func cutLinks(_ kind: FaultKind) {
        counts.partitions += 1
        if faultRandom.chance(1, in: 2) { network.heal() }
        let ids = nodes.map(\.id)
        switch kind {
        case .partition:
            let side = ids.filter { _ in faultRandom.chance(1, in: 2) }
            network.cut(between: side, and: ids.filter { !side.contains($0) })
        case .isolate:
            let node = faultRandom.chance(2, in: 3) ? leaderOrAny() : anyNode()
            network.cut(between: [node.id], and: ids)
        default:
            for from in ids {
                for to in ids where from != to && faultRandom.chance(1, in: 4) {
                    network.cut(from: from, to: to)
                }
            }
        }
    }

    /// A deposed leader and its last follower must not confirm each other's reads. Returns whether they were cut off now.
    private func cutOffPair() -> Bool {
        guard links.cutsOffPairs, companion == nil, checker.committedIndex > 0,
            let leader = nodes.first(where: \.isLeading), case let other = anyNode(),
            other.process?.driver.core.leader == leader.id, other !== leader
        else { return false }
        note("fault: nodes \(leader.id) and \(other.id) are cut off")
        counts.partitions += 1
        companion = other.id
        let pair = [leader.id, other.id]
        network.heal()
        network.cut(between: pair, and: nodes.map(\.id).filter { !pair.contains($0) })
        return true
    }

    /// Something else takes the space on a node's disk, for a while.
    private func fill(_ node: SimulatedNode) {
        node.disk.fill(leaving: Int(faultRandom.next(below: UInt64(profile.segmentByteCount))))
        node.fillingCount += 1
        node.isDiskFull = true
        schedule(
            .diskFreed(node: node.id, filling: node.fillingCount),
            in: .milliseconds(50) + faultRandom.next(below: .milliseconds(3000)))
    }

    func free(_ node: SimulatedNode) {
        node.disk.setCapacity(byteCount: .max)
        node.isDiskFull = false
    }

    private func transferLeadership() {
        let node = leaderOrAny()
        let target = anyNode()
        guard let process = node.process, node.pausedUntil <= now else { return }
        _ = process.driver.transferLeadership(to: target.id, now: instant(on: node))
        settle(node)
    }

    /// Returns whether a change has begun.
    private func changeMembers(_ node: SimulatedNode) -> Bool {
        guard let process = node.process, node.pausedUntil <= now, process.driver.areMembersSettled
        else { return false }
        var next = process.driver.members
        for member in next.members {
            let other = self.node(member.nodeID)
            if faultRandom.chance(1, in: 2) {
                switch faultRandom.next(below: 8) {
                case 0 where next.members.count > 2: next = next.removing(other.id)
                case 0...3: next = next.changing(other.id, to: .learner)
                default: next = next.changing(other.id, to: .voter)
                }
            }
            // In production a leader refuses to make voters of those that don't count.
            if other.hasBadDisk || !other.hasVoted { next = next.changing(other.id, to: .learner) }
        }
        if next.lastNodeID < configuration.nodeCount + Self.joinCountMax,
            faultRandom.chance(1, in: 2)
        {
            let isWitness = profile.hasWitness && next.membership.witnesses.isEmpty
            next = next.adding(SimulatedNode.endpoint(next.lastNodeID + 1), isWitness: isWitness)
        }
        let target = next.membership
        let rejection = process.driver.changeMembers(
            to: process.peers.identifying(next), now: instant(on: node))
        if rejection == nil {
            counts.memberChanges += 1
            note("node \(node.id) changes the members: \(target)")
            // Where majorities before and after don't overlap, each side might go on alone.
            if faultRandom.chance(1, in: 3) {
                counts.partitions += 1
                network.heal()
                let others = nodes.map(\.id).filter { !target.voters.contains($0) }
                network.cut(between: target.voters, and: others)
            }
        }
        settle(node)
        return rejection == nil
    }
}
