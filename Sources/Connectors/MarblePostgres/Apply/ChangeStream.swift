internal import Foundation
internal import MarbleConnector

/// Reads whole upstream transactions from a slot and passes on their net changes.
struct ChangeStream {
    /// A change is for an unknown table, or doesn't fit its table.
    struct Mismatch: Error {
        var oid: UInt32
        /// Why the target can't store the change; nil if the change lacks values or has other columns.
        var cause: String?
    }

    /// Which changes the stream passes on.
    struct Selection {
        var tables: [UInt32: TableChanges] = [:]
        /// The published tables that aren't followed.
        var ignored: Set<UInt32> = []
        /// The tables that already have the transactions of a snapshot.
        var copied: (tables: Set<UInt32>, visible: Visibility)?
        /// Omits the transactions that a snapshot lacks.
        var only: Visibility?
        /// Where the stream ends. Up to there, it skips unknown tables, which have since left the publication.
        var end: LSN?
        /// Receives each message of any table, with the ID of its transaction.
        var observer: Observer?
    }

    /// What the stream has read.
    struct Tally {
        var changeCount: UInt64 = 0
        var transactions: [UInt32] = []
        /// The transactions that have changed an ignored table.
        var ignored: Set<UInt32> = []
    }

    typealias Observer = (ReplicationMessage, UInt32) -> Void
    typealias Sink = (UInt32, TargetTable, TableChanges.Net) async throws -> Void

    /// All transactions before it have been read.
    private(set) var position: LSN
    /// The age of the last transaction when the server sent it.
    private(set) var age: Duration = .zero
    /// A server that shuts down waits until all its log is confirmed.
    private(set) var needsReply: Bool = false

    private let connection: PostgresConnection
    private let sink: Sink
    private var tables: [UInt32: TableChanges]
    private let ignored: Set<UInt32>
    private let copied: (tables: Set<UInt32>, visible: Visibility)?
    private let only: Visibility?
    private let end: LSN?
    private let observer: Observer?
    private var tally: Tally = Tally()
    private var transaction: UInt32 = 0
    private var messages: PostgresConnection.Messages = PostgresConnection.Messages()
    private var nextMessage: Int = 0
    private var isInTransaction: Bool = false
    /// Whether the server is sending old transactions, so that throughput matters more than latency.
    private var isBehind: Bool = false
    private var pace: ReadPace = ReadPace()
    /// The table that the last message has described, apart from keepalives and names.
    private var described: UInt32?
    /// The memory of the changes that aren't in the commit yet, and their number.
    private var buffered: (byteCount: Int, count: UInt64) = (0, 0)

    private static let bufferedByteCountMax: Int = 24 << 20
    /// Waiting for further transactions makes commits fewer.
    private static let gatheringTime: Duration = .milliseconds(20)
    private static let batchTimeMax: Duration = .milliseconds(500)

    init(
        slot: String, publication: String, from start: LSN, _ selection: Selection,
        on connection: PostgresConnection, sink: @escaping Sink
    ) async throws {
        (position, self.connection, self.sink) = (start, connection, sink)
        (tables, ignored, copied, end) = (
            selection.tables, selection.ignored, selection.copied, selection.end
        )
        (observer, only) = (selection.observer, selection.only)
        try await connection.run(
            "START_REPLICATION SLOT \(slot.identifier) LOGICAL \(start) (proto_version '1', publication_names \(publication.identifier.literal))"
        )
        try await confirm(start)
    }

    /// Only for a position that has been committed.
    mutating func confirm(_ committed: LSN) async throws {
        needsReply = false
        try await connection.send(
            ReplicationMessage.confirmation(
                of: committed, unixMicroseconds: Int64(Date().timeIntervalSince1970 * 1e6)))
    }

    /// Reads for a short time.
    mutating func advance() async throws -> Tally {
        var deadline: ContinuousClock.Instant = .now + Self.batchTimeMax
        var (hasChanges, isDue): (Bool, Bool) = (false, false)
        while isInTransaction || !isDue && !needsReply && position != end {
            guard nextMessage < messages.ranges.count else {
                guard !messages.isAtEnd else {
                    throw ConnectorError(
                        "PostgreSQL has ended the replication stream", isTransient: true)
                }
                // The server sends each message separately, and waking for each would cost more than decoding it.
                if isBehind {
                    try await pace.wait()
                } else if hasChanges, messages.bytes.count < 32 << 10 {
                    try await Task.sleep(for: .milliseconds(2))
                }
                (messages, nextMessage) = (
                    try await connection.read(
                        waiting: hasChanges ? Self.gatheringTime : Self.batchTimeMax), 0
                )
                pace.note(messages)
                if messages.ranges.isEmpty { isBehind = false }
                isDue = isDue || messages.ranges.isEmpty || .now >= deadline
                continue
            }
            let range: Range<Int> = messages.ranges[nextMessage]
            nextMessage += 1
            let message: ReplicationMessage = try ReplicationMessage(messages.bytes[range])
            let isMoved: Bool = try take(message)
            observer?(message, transaction)
            buffered.byteCount += range.count
            if case .commit = message, age < Self.batchTimeMax {
                deadline = min(deadline, .now + Self.gatheringTime)
            }
            hasChanges = hasChanges || buffered.count > 0
            guard isMoved || buffered.byteCount > Self.bufferedByteCountMax else { continue }
            try await write()
            isDue = true
        }
        try await write()
        return exchange(&tally, with: Tally())
    }

    /// Returns `TableChanges.hasMovedRow`.
    private mutating func take(_ message: ReplicationMessage) throws -> Bool {
        let parent: UInt32? = described.take()
        switch message {
        case .keepalive(let sent, let isRequest):
            // The server answers a confirmation between any two messages, including those that describe a partition.
            described = parent
            needsReply = needsReply || isRequest
            guard !isInTransaction else { break }
            isBehind = false
            reach(sent)
        case .begin(let commit, let id):
            if let end, commit >= end {
                reach(end)
            } else {
                (isInTransaction, transaction) = (true, id)
                tally.transactions.append(id)
            }
        case .commit(let sent, let age):
            (isInTransaction, self.age, isBehind) = (false, age, age >= Self.batchTimeMax)
            reach(sent)
        case .relation(let oid, let columns):
            // A partition is described after its root. One that has already been dropped took its rows with it.
            if let parent, tables[oid] == nil, tables[parent]?.partitions?.contains(oid) == false,
                !isCopied(parent)
            {
                throw Mismatch(oid: parent)
            }
            described = oid
            tables[oid]?.describe(columns)
        case .insert(let oid, let row):
            return try change(oid, cellCount: row.count) { try $0.insert(row) }
        case .update(let oid, let old, let new):
            return try change(oid, cellCount: new.count + (old?.count ?? 0)) {
                try $0.update(old: old, new: new)
            }
        case .delete(let oid, let row):
            return try change(oid, cellCount: row.count) { try $0.delete(row) }
        case .truncate(let oids):
            for oid in oids { _ = try change(oid, cellCount: 0) { $0.truncate() } }
        case .name: described = parent
        }
        return false
    }

    private func isCopied(_ oid: UInt32) -> Bool {
        guard let copied else { return false }
        return copied.tables.contains(oid) && copied.visible.contains(transaction)
    }

    private mutating func reach(_ sent: LSN) {
        position = min(max(position, sent), end ?? LSN(.max))
    }

    private mutating func change(
        _ oid: UInt32, cellCount: Int, _ body: (inout TableChanges) throws -> Void
    ) throws -> Bool {
        guard isInTransaction else { throw ReplicationMessage.malformed }
        guard let index = tables.index(forKey: oid) else {
            guard end != nil || ignored.contains(oid) else { throw Mismatch(oid: oid) }
            tally.ignored.insert(transaction)
            return false
        }
        guard !isCopied(oid), only?.contains(transaction) != false else { return false }
        do { try body(&tables.values[index]) } catch { throw Mismatch(oid: oid) }
        buffered.count += 1
        // A row's key and its entries take about four cells.
        buffered.byteCount += (cellCount + 4) * MemoryLayout<Cell>.stride
        return tables.values[index].hasMovedRow
    }

    private mutating func write() async throws {
        let count: UInt64 = exchange(&buffered, with: (0, 0)).count
        guard count > 0 else { return }
        tally.changeCount += count
        for oid in tables.keys.sorted() {
            guard let net = tables[oid]?.take(), net != TableChanges.Net(),
                let target = tables[oid]?.target
            else { continue }
            do {
                try await sink(oid, target, net)
            } catch is TableChanges.Mismatch { throw Mismatch(oid: oid) }
        }
    }
}
