internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// A client that streams batches through any node, and reads from any node.
///
/// When a stream fails, a client with a session sends its unanswered batches again. A client without one abandons them.
final class ShardClient: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private static let windowSize = 4

    /// Whether the client starts new operations.
    var isActive = true
    /// When the last batch that was acknowledged had been created.
    private(set) var lastAcknowledgedStart: VirtualNanoseconds = 0
    private unowned let world: ShardWorld
    private let number: Int64
    private let session: String?
    private let table: SimulatedTables.Table
    private var stream: GatewayStream?
    private var unanswered: [(batch: SimulatedBatch, operation: Int?, start: VirtualNanoseconds)] =
        []
    private var lastProgress: VirtualNanoseconds = 0
    private var batchCount = 0
    /// The keys of the last insert.
    private var insertedKeys: [Int64] = []

    init(number: Int, world: ShardWorld) {
        self.world = world
        self.number = Int64(number)
        session = number % 3 == 1 ? nil : "client-\(number)"
        table = number % 3 == 2 ? .appended : .keyed
    }

    /// How long the client waits for an answer before it tries another node.
    private var patience: VirtualNanoseconds { world.isHealed ? .seconds(10) : .milliseconds(900) }

    var isIdle: Bool { unanswered.isEmpty }

    func run() {
        if unanswered.isEmpty { lastProgress = world.now }
        if stream?.isOpen != true || world.now - lastProgress > patience { reconnect() }
        if isActive, let stream {
            let count = min(world.random.pick([1, 1, 3]), Self.windowSize - unanswered.count)
            for _ in 0..<count { stream.send(nextBatch()) }
        }
        if isActive, world.random.chance(1, in: 2) { read() }
        world.within(2 * world.profile.thinkTimeMax) { self.run() }
    }

    // MARK: Writes

    private func reconnect() {
        stream.take()?.abandon()
        if session == nil { unanswered = [] }
        lastProgress = world.now
        let gateways = world.dataProcesses.filter { $0.tables?.has(table) == true }
        guard !gateways.isEmpty else { return }
        let gateway = world.random.pick(gateways)
        guard let writer = try? gateway.tables?.writer(table) else { return }
        stream = GatewayStream(on: gateway, writer: writer) { [unowned self] in answered($0) }
        for pending in unanswered { stream?.send(pending.batch) }
    }

    private func nextBatch() -> SimulatedBatch {
        batchCount += 1
        var batch = SimulatedBatch(
            value: (number + 1) * 1_000_000 + Int64(batchCount), table: table,
            keys: [number, number], session: session.map { ($0, batchCount) })
        var operation: Int?
        if session == nil, world.random.chance(1, in: 2) {
            insertOrDelete(&batch)
        } else if table == .keyed {
            let register = Int(world.random.next(below: UInt64(SimulatedBatch.registers.count)))
            batch.keys = SimulatedBatch.registers[register]
            operation = world.checker.history.beginWrite(batch.value, to: register)
        }
        unanswered.append((batch, operation, world.now))
        return batch
    }

    /// Inserts new keys, sometimes with one that exists in only one of the shards, or deletes the last insert's keys.
    private func insertOrDelete(_ batch: inout SimulatedBatch) {
        guard insertedKeys.isEmpty || world.random.chance(1, in: 2) else {
            (batch.operation, batch.keys, insertedKeys) = (.delete, insertedKeys, [])
            return
        }
        let new = (0..<3).map { (batch.value * 4 + $0) * SimulatedBatch.keyDistance }
        batch.operation = .insert
        batch.keys = new + insertedKeys.prefix(world.random.pick([0, 1]))
        insertedKeys = new
    }

    private func answered(_ outcome: WriteOutcome) {
        let pending = unanswered.removeFirst()
        lastProgress = world.now
        guard case .done = outcome else { return }
        lastAcknowledgedStart = pending.start
        if let operation = pending.operation { world.checker.history.endWrite(operation) }
    }

    // MARK: Reads

    private func read() {
        guard !world.dataProcesses.isEmpty else { return }
        let node = world.random.pick(world.dataProcesses).id
        let start = world.checker.history.tick()
        world.after(0, in: world.process(of: node)) { [self] in
            world.process(of: node)?.root.input { driver, now in
                driver.readIndex(now: now) { [self] result in
                    if case .success = result { finishRead(on: node, start: start) }
                }
            }
        }
    }

    private func finishRead(on node: RaftNodeID, start: UInt64) {
        guard let tables = world.process(of: node)?.tables, let contents = try? tables.contents()
        else { return }
        world.meet(.readAnswered)
        world.checker.history.addRead(
            SimulatedBatch.registers.map {
                tables.heldKeys(among: $0).first.map { contents.keyed[$0] ?? 0 }
            }, start: start)
    }
}
