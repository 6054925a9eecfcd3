internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Takes an engine's calls to the engines of other nodes.
struct SimulatedPeers: PeerPort {
    let process: ShardProcess

    private var world: ShardWorld { process.world }

    /// Tasks cost no time here, and both kinds of call reach the same code.
    func callPromptly(
        _ request: PeerRequest, _ body: ByteBuffer, at node: RaftNodeID,
        completion: @escaping PeerCompletion
    ) -> PeerCancellation? {
        nil
    }

    func call(_ request: PeerRequest, _ body: ByteBuffer, at node: RaftNodeID, timeout: Duration?)
        async throws(EngineError) -> ByteBuffer
    {
        let node: RaftNodeID = request == .commitPieces ? await delayCommit(for: node) : node
        let kind: TrafficMeter.Kind =
            request == .park ? .shards : request == .report ? .reports : .root
        world.traffic?.count(kind, from: process.id, to: node, byteCount: body.readableBytes)
        let answer: ByteBuffer = try await call(at: node, timeout: timeout) { server in
            if request == .commitPieces { world.checker.countSituations(in: body, on: server) }
            defer { if request != .report { world.didStep(server.machine) } }
            return try await server.runningEngine().answer(request, body)
        }
        world.traffic?.count(kind, from: node, to: process.id, byteCount: answer.readableBytes)
        if request != .report { world.didStep(process.machine) }
        if request == .readLog, answer.readableBytes > 16 { world.meet(.logBackfilled) }
        if request == .readMembers,
            !process.root.driver.members.membership.voters.contains(process.id),
            RaftMembers(payload: answer)?.membership.voters.contains(process.id) == true
        {
            world.meet(.promotionDiscovered)
        }
        if request == .captureShard, let shard = body.peekInteger(endianness: .little, as: Int.self)
        {
            process.observer.noteCapture(of: shard, in: world)
        }
        return answer
    }

    /// Sometimes stalls a gateway past the grace period of its links. Returns the leader that it knows afterward.
    private func delayCommit(for leader: RaftNodeID) async -> RaftNodeID {
        guard !world.isHealed, world.random.chance(world.profile.lateCommitPerMille, in: 1000)
        else { return leader }
        try? await process.executor.sleep(for: world.random.next(below: .milliseconds(1500)))
        // A new leader doesn't know its predecessor's floors, so only the term protects it from these links.
        if !world.isHealed, process.isAlive, world.random.chance(1, in: 3),
            let former = world.process(of: leader)
        {
            world.after(0, in: former) {
                former.root.input { _ = $0.transferLeadership(to: process.id, now: $1) }
            }
            try? await process.executor.sleep(for: .milliseconds(100))
        }
        return process.root.driver.core.leader ?? leader
    }

    func apply(_ change: CatalogChange, at leader: RaftNodeID) async throws(EngineError)
        -> CatalogReceipt
    {
        try await call(at: leader, timeout: nil) {
            try await $0.runningEngine().catalog.apply(change, isForwarded: true)
        }
    }

    /// Runs `serve` as a task of another node.
    func call<Value: Sendable>(
        at node: RaftNodeID, timeout: Duration?,
        _ serve: @escaping @Sendable (ShardProcess) async throws -> Value
    ) async throws(EngineError) -> Value {
        let answer = Promise<Value>()
        let connection = PeerConnection(from: process, to: node, onFailure: answer.fail)
        defer { connection.close() }
        if let timeout {
            world.after(VirtualNanoseconds(timeout)) { [weak answer] in
                answer?.fail(EngineError(.deadlineExceeded, "the call timed out"))
            }
        }
        // As on a real node, a cancelled task sends nothing.
        if !Task.isCancelled {
            connection.serve(serve, onSuccess: answer.succeed, onFailure: answer.fail)
        }
        return try await Result(answering: { try await answer.value }).get()
    }

    func read(_ kind: PeerRead, _ request: ByteBuffer, at node: RaftNodeID)
        async throws(EngineError) -> any MessageSource
    {
        if kind == .round { world.meet(.roundPassedOn) }
        return try await SimulatedRead(from: process, to: node) {
            try await $0.answer(kind, request, to: $1)
        }
    }

    func openStream(
        _ request: StreamRequest, at node: RaftNodeID, for client: any StreamClient,
        delegate: any PeerStreamDelegate
    ) throws(EngineError) -> any PeerStream {
        SimulatedPeerStream(
            request, from: process, to: node, queue: client.queue, delegate: delegate)
    }
}

extension PeerConnection {
    /// Runs `body` as a task of the server, which ends with the call, and replies with its result.
    func serve<Value: Sendable>(
        _ body: @escaping @Sendable (ShardProcess) async throws -> Value,
        onSuccess: @escaping @Sendable (Value) -> Void,
        onFailure: @escaping @Sendable (EngineError) -> Void
    ) {
        request { [self] server in
            let task: Task<Void, Never> = server.executor.spawn { [self] in
                switch await Result(answering: { try await body(server) }) {
                case .success(let value): reply { onSuccess(value) }
                case .failure(let error):
                    reply { onFailure(error.received(ifDeclined: .unprocessed)) }
                }
            }
            onCancel = task.cancel
        }
    }
}

extension EngineError {
    /// What the calling node receives of this error. The cause isn't transmitted.
    func received(ifDeclined declined: Delivery) -> EngineError {
        EngineError(
            code, message, reason: reason, delivery: delivery == .declined ? declined : .answered)
    }
}
