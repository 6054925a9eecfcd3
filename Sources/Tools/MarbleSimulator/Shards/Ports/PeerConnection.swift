internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The transport of one call between nodes. As with gRPC, messages arrive in order until the connection breaks, which each
/// side notices at another time.
final class PeerConnection: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private final class Direction {
        let sender: ShardProcess
        let receiver: ShardProcess
        /// The first of these was lost, and waits for its retransmission.
        var unsent = CircularBuffer<() -> Void>()
        var lastArrival: VirtualNanoseconds = 0
        /// Whether the receiver still accepts messages.
        var isOpen: Bool = true

        init(from sender: ShardProcess, to receiver: ShardProcess) {
            (self.sender, self.receiver) = (sender, receiver)
        }
    }

    private static let retryInterval: VirtualNanoseconds = .milliseconds(20)
    private static let keepaliveTimeout: VirtualNanoseconds = .milliseconds(600)

    /// Runs on the server once the caller has closed the call, or is gone.
    var onCancel: (() -> Void)?
    private var onFailure: ((EngineError) -> Void)?
    private let caller: ShardProcess
    private let relay: RaftNodeID?
    /// Nil if the node wasn't reached.
    private var directions: (requests: Direction, replies: Direction)?
    private var isBroken: Bool = false
    private var world: ShardWorld { caller.world }

    /// - Parameter onFailure: runs at most once, as a job of the caller.
    init(from caller: ShardProcess, to node: RaftNodeID, onFailure: @escaping (EngineError) -> Void)
    {
        (self.caller, self.onFailure) = (caller, onFailure)
        relay = caller.router.routes.relay(to: node)
        // Across a partition, the caller may still have a connection that seems to work.
        guard caller.isAlive, let server = world.process(of: node),
            isReachable(server) || world.random.chance(1, in: 2)
        else {
            fail(EngineError(.unavailable, "no connection to node \(node)", delivery: .unprocessed))
            return
        }
        directions = (Direction(from: caller, to: server), Direction(from: server, to: caller))
        world.connections.append(self)
        watch(server, lastHeard: world.now)
    }

    func request(_ action: @escaping (ShardProcess) -> Void) {
        guard let requests = directions?.requests else { return }
        send(requests) { action(requests.receiver) }
    }

    func reply(_ action: @escaping () -> Void) {
        if let replies = directions?.replies { send(replies, action) }
    }

    /// The caller has its answer, or gives up. Earlier requests may still arrive.
    func close() {
        guard onFailure.take() != nil else { return }
        directions?.replies.isOpen = false
        request { _ in self.closeServer() }
    }

    /// Ends both sides at once.
    func abort() {
        fail(EngineError(.unavailable, "the connection was reset"))
        closeServer()
    }

    private func send(_ direction: Direction, _ action: @escaping () -> Void) {
        guard direction.sender.isAlive, !isBroken else { return }
        direction.unsent.append(action)
        if direction.unsent.count == 1 { transmit(direction) }
        if !world.isHealed, world.random.chance(world.profile.base.cutPerMille, in: 5000) {
            reset()
        }
    }

    private func transmit(_ direction: Direction) {
        let (sender, receiver): (ShardProcess, ShardProcess) = (
            direction.sender, direction.receiver
        )
        while !direction.unsent.isEmpty,
            let delay = sender === receiver
                ? 1 : world.delay(from: sender.id, to: receiver.id, through: relay)
        {
            let action: () -> Void = direction.unsent.removeFirst()
            direction.lastArrival = max(direction.lastArrival, world.now + delay)
            world.after(direction.lastArrival - world.now, in: receiver, isStep: false) {
                if direction.isOpen { action() }
            }
        }
    }

    private func isReachable(_ server: ShardProcess) -> Bool {
        server === caller || world.connects(caller.id, to: server.id, through: relay)
    }

    /// Retransmits, and breaks the connection if a process has ended or stays silent.
    private func watch(_ server: ShardProcess, lastHeard: VirtualNanoseconds) {
        world.after(Self.retryInterval) { [self] in
            guard !isBroken, let (requests, replies) = directions, requests.isOpen else { return }
            let isHeard: Bool =
                isReachable(server) && max(caller.frozenUntil, server.frozenUntil) <= world.now
            guard
                isHeard
                    ? caller.isRunning && server.isRunning
                    : world.now < lastHeard + Self.keepaliveTimeout
            else { return reset() }
            for direction in [requests, replies] where direction.sender.isRunning {
                transmit(direction)
            }
            watch(server, lastHeard: isHeard ? world.now : lastHeard)
        }
    }

    /// Breaks the connection if it has these ends, whose route has failed.
    func reset(from process: ShardProcess, to node: RaftNodeID) {
        if !isBroken, caller === process, directions?.requests.receiver.id == node { reset() }
    }

    private func reset() {
        isBroken = true
        fail(EngineError(.unavailable, "the connection broke"))
        world.within(world.random.pick([.milliseconds(1), Self.keepaliveTimeout])) { [self] in
            directions?.requests.receiver.executor.execute { self.closeServer() }
        }
    }

    private func fail(_ error: EngineError) {
        directions?.replies.isOpen = false
        caller.executor.execute(within: .milliseconds(5)) { self.onFailure.take()?(error) }
    }

    private func closeServer() {
        isBroken = true
        directions?.requests.isOpen = false
        directions?.requests.unsent = []
        directions?.replies.unsent = []
        world.connections.removeAll { $0 === self }
        onCancel.take()?()
    }
}
