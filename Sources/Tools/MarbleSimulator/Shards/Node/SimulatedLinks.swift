internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Runs a process's `PeerRecords` and `VoteRecovery`, as `RaftPeers` does in production: it greets the peers, saves the identity,
/// and lets the drivers vote.
final class SimulatedLinks {
    private typealias Answer = Result<RaftHello, PeerRecords.Refusal>

    private final class Link {
        weak var server: ShardProcess?
        var isOpen: Bool = false
        var lastHeard: VirtualNanoseconds = 0
    }

    private static let keepaliveTimeout: VirtualNanoseconds = .milliseconds(600)

    private(set) var records: PeerRecords
    private unowned let process: ShardProcess
    private var links: [RaftNodeID: Link] = [:]
    /// The process of each peer that has greeted last. It fences off the messages of earlier ones.
    private var callers: [RaftNodeID: ObjectIdentifier] = [:]
    private var replies: [UInt64: (Answer) -> Void] = [:]
    private var lastToken: UInt64 = 0
    private var wasRegainingVote: Bool = false
    private var isHalted: Bool = false

    private var world: ShardWorld { process.world }

    init(_ records: PeerRecords, of process: ShardProcess) {
        (self.records, self.process) = (records, process)
        world.after(VirtualNanoseconds(world.profile.electionTimeout / 2), in: process) {
            self.update { $0.waited() }
        }
    }

    /// The process that receives the messages for a peer; nil without a link.
    func server(of peer: RaftNodeID) -> ShardProcess? {
        links[peer].flatMap { $0.isOpen && !isHalted ? $0.server : nil }
    }

    func accepts(_ sender: ShardProcess) -> Bool {
        !isHalted && !hasSuperseded(sender)
    }

    /// A delayed greeting of an earlier process also ends the current one's stream, as in `InboundFence`.
    private func hasSuperseded(_ caller: ShardProcess) -> Bool {
        callers[caller.id] != ObjectIdentifier(caller)
    }

    /// To be called once per heartbeat interval, before the drivers are flushed.
    func tick() {
        for peer in records.endpoints.keys.sorted() { advanceLink(to: peer) }
        guard records.identity.hasForgotten || wasRegainingVote else { return }
        update { VoteRecovery.step(&$0, root: process.root.driver, now: process.now) }
        if exchange(&wasRegainingVote, with: records.isRegainingVote), !wasRegainingVote {
            world.meet(.voteRegained, on: process.id)
        }
    }

    func logDamaged(_ error: RaftError) {
        if !exchange(&isHalted, with: true) { update { $0.logDamaged(error) } }
    }

    func end() { replies = [:] }

    // MARK: Actions

    func update(_ change: (inout PeerRecords) -> Void) {
        change(&records)
        for action in records.takeActions() { carryOut(action) }
    }

    private func carryOut(_ action: PeerRecords.Action) {
        let root: RaftDriver = process.root.driver
        switch action {
        case .save(let identity): save(identity)
        case .allowVoting:
            root.forgottenShards = records.forgottenShards
            root.allowVoting(now: process.now)
            process.coordinator?.allowVoting(now: process.now)
        case .forbidVoting(let loss):
            world.note("node \(process.id) doesn't vote: \(loss)")
            if process.machine.damage?.kind != .logSegment {
                world.fail(
                    .whoMayVote, "node \(process.id) has lost nothing, but reports that \(loss)")
            }
            for replica in process.replicas { replica.driver.forbidVoting(now: process.now) }
        case .answer(let token, let caller, let answer):
            replies.removeValue(forKey: token)?(
                answer.map { hello in
                    var hello: RaftHello = hello
                    hello.acknowledged = root.acknowledgement(of: caller)
                    return hello
                })
        case .reconnect(let peer), .disconnect(let peer): links[peer] = nil
        case .halt: isHalted = true
        case .fail(let error), .stop(let error):
            if error.isRepairedByRestart { return process.restart(after: error) }
            // The operator switches a removed node off.
            if !root.members.hasRemoved(process.id) {
                world.fail(.progress, "node \(process.id) stops: \(error)")
            }
        case .connect, .peerIsUp, .peerMoved, .peerIsOldCopy, .began: break
        }
    }

    private func save(_ identity: NodeIdentity) {
        let job: LogJob = .call { [unowned process] _ in
            let isSaved: Bool =
                (try? identity.save(
                    fileSystem: process.machine.disk, directory: ShardProcess.directory)) != nil
            process.world.after(0, in: process) {
                process.links?.update { $0.saveEnded(isSaved: isSaved) }
            }
        }
        process.log.submit(job, in: process)
    }

    // MARK: Greetings

    private func advanceLink(to peer: RaftNodeID) {
        guard world.connects(process.id, to: peer, through: process.router.routes.relay(to: peer))
        else {
            if let link = links[peer], link.lastHeard + Self.keepaliveTimeout < world.now {
                breakLink(to: peer)
            }
            return
        }
        let server: ShardProcess? = world.process(of: peer)
        if let link = links[peer], server == nil || link.server !== server { breakLink(to: peer) }
        if links[peer]?.isOpen == true, server?.links?.hasSuperseded(process) == true {
            world.note("node \(peer) has fenced off node \(process.id), which reconnects")
            breakLink(to: peer)
        }
        if links[peer] == nil, let server { greet(server) }
        links[peer]?.lastHeard = world.now
    }

    private func breakLink(to peer: RaftNodeID) {
        links[peer] = nil
        update { $0.linkBroke(to: peer, reason: "the connection broke") }
        for replica in process.replicas { replica.driver.peerUnreachable(peer, now: process.now) }
    }

    private func greet(_ server: ShardProcess) {
        let (link, hello, caller): (Link, RaftHello, ShardProcess) = (
            Link(), records.hello, process
        )
        (link.server, links[server.id]) = (server, link)
        world.after(world.profile.base.delayMin, in: server) { [self] in
            server.links?.greeted(hello, by: caller) { [self] answer in
                world.within(world.profile.base.delayMax, in: caller) { [self] in
                    if links[server.id] === link { answered(answer, by: server.id) }
                }
            }
        }
    }

    private func greeted(
        _ hello: RaftHello, by caller: ShardProcess, reply: @escaping (Answer) -> Void
    ) {
        lastToken += 1
        (replies[lastToken], callers[caller.id]) = (reply, ObjectIdentifier(caller))
        update { $0.greeted(hello, token: lastToken, isCallable: true) }
    }

    private func answered(_ answer: Answer, by peer: RaftNodeID) {
        guard case .success(let hello) = answer,
            records.answered(
                hello, by: peer, at: SimulatedNode.endpoint(peer), core: process.root.driver.core)
                == .open
        else { return breakLink(to: peer) }
        links[peer]?.isOpen = true
        update { _ in }
        for replica in process.replicas { replica.input { $0.peerReachable(peer, now: $1) } }
    }
}
