internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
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
    /// The node to write through; nil for any.
    var gateway: RaftNodeID? { didSet { reconnect() } }
    /// When the last batch that was acknowledged had been created.
    private(set) var lastAcknowledgedStart: VirtualNanoseconds = 0
    private unowned let world: ShardWorld
    private let number: Int64
    private let session: String?
    private let table: SimulatedTables.Table
    private var stream: SimulatedStream?
    /// The ID of `stream` among those of all clients, and how many batches it has taken.
    private var sent: (stream: UInt64, count: Int) = (0, 0)
    private var isReading: Bool = false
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
        if isActive, stream != nil {
            let count = min(world.random.pick([1, 1, 3]), Self.windowSize - unanswered.count)
            for _ in 0..<count {
                addBatch()
                send(at: unanswered.count - 1)
            }
        }
        if isActive, !isReading, world.random.chance(1, in: 2) {
            isReading = true
            world.clients.spawn { await self.read() }
        }
        world.within(2 * world.profile.thinkTimeMax) { self.run() }
    }

    // MARK: Writes

    private func reconnect() {
        // The gateway notices late that its client has left, and may still commit what it has.
        if let abandoned = stream.take() { world.within(.seconds(1), abandoned.close) }
        let id: UInt64 = world.random.next()
        sent = (id, 0)
        if session == nil { unanswered = [] }
        lastProgress = world.now
        let gateways = world.gateways.filter {
            $0.tables?.has(table) == true && $0.id == self.gateway ?? $0.id
        }
        guard !gateways.isEmpty else { return }
        let gateway = world.random.pick(gateways)
        stream = SimulatedStream(table.streamRequest, on: gateway) { [weak self] receipt in
            if self?.sent.stream == id { self?.acknowledged(receipt) }
        } onEnd: { [weak self] error, _ in
            if self?.sent.stream == id, let error { self?.failed(error) }
        }
        unanswered.indices.forEach(send)
    }

    private func send(at position: Int) {
        world.checker.log.record(
            &unanswered[position].batch, stream: sent.stream, position: sent.count)
        sent.count += 1
        stream?.write([unanswered[position].batch.message])
    }

    private func addBatch() {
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

    private func acknowledged(_ receipt: WriteReceipt) {
        let pending = unanswered.removeFirst()
        lastProgress = world.now
        world.checker.checkAnswer(.done(receipt), to: pending.batch)
        lastAcknowledgedStart = pending.start
        if let operation = pending.operation { world.checker.history.endWrite(operation) }
    }

    private func failed(_ error: EngineError) {
        world.note("client \(number): \(error)")
        guard error.reason != .outcomeUnknown else { return world.meet(.outcomeUnknown) }
        for pending in unanswered { world.checker.checkRefusal(of: pending.batch) }
    }

    // MARK: Reads

    private func read() async {
        defer { isReading = false }
        let start: UInt64 = world.checker.history.tick()
        let result = await SimulatedCluster(world: world).randomNode()?.perform(
            timeout: .nanoseconds(patience)
        ) { engine in
            var values: [Int64: Int64] = [:]
            try await engine.node.barrier.linearize()
            try await engine.reads.scan(ScanRequest(table: SimulatedTables.Table.keyed.rawValue)) {
                rows in
                for row in 0..<rows.rowCount {
                    values[rows.columns[0].int64(at: row)] = SimulatedBatch.value(in: rows, at: row)
                }
            }
            return SimulatedBatch.registers.map { $0.map { values[$0] ?? 0 } }
        }
        guard let registers: [[Int64]] = try? result?.get() else { return }
        guard registers.allSatisfy({ Set($0).count == 1 }) else {
            return world.fail(.wholeBatches, "a scan returns the registers \(registers)")
        }
        world.meet(.readAnswered)
        world.checker.history.addRead(registers.map { $0[0] }, start: start)
    }
}
