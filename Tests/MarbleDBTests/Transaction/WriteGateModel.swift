import MarbleArrow
import MarbleDB
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import NIOConcurrencyHelpers
import NIOCore

/// Runs random transactions and blind writes through the production write gate and database, in a random order of steps, and
/// checks the validation against a model. The log is a queue: Raft has its own simulation.
///
/// It checks that
/// * every read of a commit has the same result at the commit's log position as in its snapshot, which rules out lost updates,
///   non-repeatable reads and phantoms;
/// * a commit is refused only if a write since its snapshot overlaps its reads, or the change history is too short;
/// * a statement that has reserved whole tables commits;
/// * streams keep their order, and nothing waits forever.
final class WriteGateModel {
    /// A fault that the simulation must detect.
    enum PlantedBug: CaseIterable, Sendable {
        /// The gate forgets proposals before they are applied.
        case forgetsPendingWrites
        /// Read sets lack the keys of the rows that met their conditions.
        case ignoresOldValues
    }

    struct Violation: Error, CustomStringConvertible {
        let description: String
    }

    /// What has happened in a run.
    struct Counts: Sendable {
        var commits = 0
        var conflicts = 0
        /// Commits that had to wait for a proposal or a reservation.
        var waits = 0
        /// Blind writes that a reservation held back.
        var heldWrites = 0
    }

    private typealias Rows = [Int64: Int64]
    /// The new value of each key; nil for a delete.
    private typealias Changes = [Int64: Int64?]

    private enum Read {
        case key(Int64)
        case keysBelow(Int64)
        case value(Int64)
        case all

        func matches(_ key: Int64, _ value: Int64?) -> Bool {
            switch self {
            case .key(let wanted): key == wanted
            case .keysBelow(let limit): key < limit
            case .value(let wanted): value == wanted
            case .all: true
            }
        }
    }

    /// A commit or a blind write.
    private final class Write: Sendable {
        let command: ByteBuffer
        let changes: Changes
        let reads: [Read]
        let snapshot: Rows
        /// The stream of a blind write, and its position in it.
        let position: (stream: Int, number: Int)?

        init(
            _ command: ByteBuffer, changes: Changes, reads: [Read] = [], snapshot: Rows = [:],
            position: (stream: Int, number: Int)? = nil
        ) {
            self.command = command
            self.changes = changes
            self.reads = reads
            self.snapshot = snapshot
            self.position = position
        }
    }

    private struct Client {
        var attempt: (write: Write, reads: ReadSet)?
        var reservation: (id: WriteGate.ReservationID, isGranted: NIOLockedValueBox<Bool>)?
        /// Whether it holds a reservation of the whole table that was granted before its snapshot.
        var mustCommit = false
    }

    private final class Stream {
        var (sentCount, appliedNumber) = (0, 0)
    }

    private static let table = "t"
    private static let schema = ArrowSchema([ArrowField("id", .int64), ArrowField("value", .int64)])

    private let plantedBug: PlantedBug?
    private let hasShortHistory: Bool
    private var random: SplitMix64
    private let database: Database
    private let gate: WriteGate
    private let log = NIOLockedValueBox<[Write]>([])
    /// Applied, but not yet reported to the gate.
    private var unsettled: [Write] = []
    private var clients = [Client](repeating: Client(), count: 4)
    private let streams = [Stream(), Stream()]
    private var model: Rows = [:]
    private var applied: [(index: RaftIndex, key: Int64, values: [Int64?])] = []
    private var openCount = 0
    private var lastReservation: WriteGate.ReservationID = 0
    private var counts = Counts()

    init(seed: UInt64, plantedBug: PlantedBug? = nil) {
        self.plantedBug = plantedBug
        random = SplitMix64(seed: seed)
        hasShortHistory = seed.isMultiple(of: 4)
        var configuration = DatabaseConfiguration()
        if hasShortHistory { configuration.changesByteCountMax = 4096 }
        database = Database(configuration: configuration)
        gate = WriteGate(database)
    }

    /// Throws a `Violation` for the first broken promise.
    func run(stepCount: Int) throws -> Counts {
        let message = ByteBuffer(bytes: ArrowIPC.encodeSchema(Self.schema))
        try apply(
            database.createTableCommand(
                name: Self.table, schemaMessage: message, primaryKey: ["id"]))
        for _ in 0..<stepCount {
            switch number(below: 100) {
            case 0..<45: try step(&clients[Int(number(below: 4))])
            case 45..<55: try writeBlindly()
            case 55..<78: try applyNext()
            case 78..<97: settleNext()
            case 97..<99: release(&clients[Int(number(below: 4))])
            default: loseLeadership()
            }
        }
        for position in clients.indices { release(&clients[position]) }
        while log.withLockedValue({ !$0.isEmpty }) { try applyNext() }
        while !unsettled.isEmpty { settleNext() }
        try check(openCount == 0, "\(openCount) writes still wait although no reservation exists")
        try check(try contents() == model, "the table differs from the model")
        return counts
    }

    // MARK: Clients

    private func step(_ client: inout Client) throws {
        guard client.reservation?.isGranted.withLockedValue({ $0 }) ?? true else { return }
        guard let (write, reads) = client.attempt else {
            client.attempt = try begin()
            return
        }
        do throws(DatabaseError) {
            guard
                try gate.commit(
                    proposal(write), reads: reads, reservation: client.reservation?.id)
            else {
                counts.waits += 1
                let wasGranted = client.reservation != nil
                try reserve(wasGranted ? reads.widened : reads, &client)
                return
            }
            proposed(write)
            client.attempt = nil
            release(&client)
        } catch {
            guard error.isConflict else { throw error }
            counts.conflicts += 1
            try check(!client.mustCommit, "a statement that had reserved its table was refused")
            let overlaps = applied.contains { change in
                change.index > reads.index
                    && write.reads.contains { read in
                        change.values.contains { read.matches(change.key, $0) }
                    }
            }
            try check(
                overlaps || hasShortHistory, "a commit was refused without an overlapping write")
            client.attempt = nil
            let isWhole = client.reservation != nil
            try reserve(isWhole ? reads.widened : reads, &client)
            client.mustCommit = isWhole
        }
    }

    /// Takes a snapshot, reads, and changes some rows.
    private func begin() throws -> (Write, ReadSet) {
        var transaction = try DatabaseTransaction(database)
        let table = try transaction.state.outline(of: Self.table)
        var reads: [Read] = []
        for _ in 0..<number(below: 3) {
            let (key, value) = (number(below: 24), number(below: 8))
            switch number(below: 10) {
            case 0..<3:
                reads.append(.key(key))
                transaction.reads.add(keys: try batch([key: nil]).select([0]), of: table)
            case 3..<5:
                reads.append(.keysBelow(key / 4))
                transaction.reads.add(scanOf: table, condition: "id < \(key / 4)")
            case 5..<9:
                reads.append(.value(value))
                transaction.reads.add(
                    scanOf: table, condition: "\"value\" = ?", parameters: [.number("\(value)")])
            default:
                reads.append(.all)
                transaction.reads.add(scanOf: table, condition: nil)
            }
        }
        var changes: Changes = [:]
        for _ in 0...number(below: 2) {
            let (rows, changed) = try randomWrite()
            _ = try transaction.write(rows)
            changes.merge(changed) { $1 }
        }
        var commit = try transaction.commit()
        if plantedBug == .ignoresOldValues { commit.reads = transaction.reads }
        let write = Write(
            try command(for: commit), changes: changes,
            reads: reads + changes.keys.sorted().map { .key($0) },
            snapshot: model)
        // As on its way from a follower.
        return (write, try Commit(decoding: commit.encoded()).reads)
    }

    private func writeBlindly() throws {
        let number = Int(number(below: 2))
        let (rows, changes) = try randomWrite()
        streams[number].sentCount += 1
        let write = Write(
            try command(for: Commit(reads: ReadSet(index: 0), writes: [rows])), changes: changes,
            position: (number, streams[number].sentCount))
        gate.submit(proposal(write))
        if log.withLockedValue({ $0.last !== write }) { counts.heldWrites += 1 }
        proposed(write)
    }

    /// A blind write belongs to its stream, and a commit to itself.
    private func identity(of write: Write) -> (owner: ObjectIdentifier, token: UInt64) {
        write.position.map { (ObjectIdentifier(streams[$0.stream]), UInt64($0.number)) }
            ?? (ObjectIdentifier(write), 0)
    }

    private func proposal(_ write: Write) -> WriteGate.Proposal {
        let (owner, token) = identity(of: write)
        return WriteGate.Proposal([write.command], owner: owner, firstToken: token) { [log] _ in
            log.withLockedValue { $0.append(write) }
        }
    }

    private func settle(_ write: Write) {
        let (owner, token) = identity(of: write)
        gate.settle(token...token, of: owner)
    }

    private func proposed(_ write: Write) {
        openCount += 1
        if plantedBug == .forgetsPendingWrites { settle(write) }
    }

    private func reserve(_ reads: ReadSet, _ client: inout Client) throws(DatabaseError) {
        release(&client)
        lastReservation += 1
        let isGranted = NIOLockedValueBox(false)
        try gate.reserve(reads, as: lastReservation) { isGranted.withLockedValue { $0 = true } }
        client.reservation = (lastReservation, isGranted)
    }

    /// Also stands for a reservation that expires.
    private func release(_ client: inout Client) {
        if let reservation = client.reservation.take() { gate.release(reservation.id) }
        client.mustCommit = false
    }

    // MARK: The log

    private func applyNext() throws {
        guard let write = log.withLockedValue({ $0.isEmpty ? nil : $0.removeFirst() }) else {
            return
        }
        for read in write.reads {
            let (before, now) = (write.snapshot.filter(read.matches), model.filter(read.matches))
            try check(
                before == now,
                "a commit read \(read) as \(before), but it is \(now) at its position in the log")
        }
        if let (stream, number) = write.position {
            try check(number > streams[stream].appliedNumber, "stream \(stream) was reordered")
            streams[stream].appliedNumber = number
        } else {
            counts.commits += 1
        }
        try apply(write.command)
        for (key, value) in write.changes {
            applied.append((database.lastApplied, key, [model[key], value]))
            model[key] = value
        }
        unsettled.append(write)
    }

    private func apply(_ command: ByteBuffer) throws {
        let entry = RaftEntry(
            index: database.lastApplied + 1, term: 1, kind: .command, payload: command)
        for outcome in database.apply([entry]) {
            guard case .failed(let error) = try WriteOutcome(decoding: outcome) else { continue }
            throw Violation(description: "a refused command reached the log: \(error)")
        }
    }

    private func settleNext() {
        guard !unsettled.isEmpty else { return }
        settle(unsettled.removeFirst())
        openCount -= 1
    }

    /// The end of the log is overwritten, and its proposals fail.
    private func loseLeadership() {
        let keptCount = Int(number(below: 3))
        let lost = log.withLockedValue { log in
            defer { log = Array(log.prefix(keptCount)) }
            return Array(log.dropFirst(keptCount))
        }
        for write in lost { settle(write) }
        openCount -= lost.count
    }

    // MARK: Rows

    private func number(below limit: Int64) -> Int64 { Int64(random.next() % UInt64(limit)) }

    private func randomWrite() throws -> (TableWrite, Changes) {
        let key = number(below: 24)
        guard number(below: 4) > 0 else {
            let keys = try batch([key: nil]).select([0])
            return (TableWrite(table: Self.table, operation: .delete, rows: keys), [key: nil])
        }
        let changes: Changes = [key: number(below: 8)]
        return (
            TableWrite(table: Self.table, operation: .upsert, rows: try batch(changes)), changes
        )
    }

    private func batch(_ changes: Changes) throws -> ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: Self.schema)
        for (key, value) in changes {
            rows.columns[0].append(.int(key))
            rows.columns[1].append(value.map { ArrowValue.int($0) } ?? .null)
        }
        return try rows.makeBatch()
    }

    private func command(for commit: Commit) throws -> ByteBuffer {
        guard case .one(let command) = try database.commands.entries(for: commit, streamID: 0)
        else {
            throw Violation(description: "a small commit was cut into parts")
        }
        return command
    }

    private func contents() throws -> Rows {
        var rows: Rows = [:]
        let scan = try database.scan(ScanRequest(table: Self.table))
        while let batch = try scan.next() {
            for row in 0..<batch.rowCount {
                guard case .int(let key) = batch.columns[0].value(at: row),
                    case .int(let value) = batch.columns[1].value(at: row)
                else { continue }
                rows[key] = value
            }
        }
        return rows
    }

    private func check(_ condition: Bool, _ message: @autoclosure () -> String) throws {
        guard condition else { throw Violation(description: message()) }
    }
}
