import MarbleArrow
import MarbleRaft
import MarbleStore

/// Reduces each commit to its net effect, by a key or else by whole rows. A commit's removals precede its writes.
///
/// Small commits are netted together in memory. A large one spills to temporary files, and is sorted there.
struct ChangeNetting {
    typealias Receiver = (RowChanges) async throws -> Void

    private struct LargeCommit {
        let index: RaftIndex
        var rows: SpillingRows
        let space: SubscriberScratch.Space
        var hasRemovals: Bool = false
        var hasWrites: Bool = false
    }

    static let batchByteCount: Int = 1 << 20
    /// Each small batch takes much more memory than its values.
    private static let bufferedCountMax: Int = 1024

    /// The columns of the changes.
    let schema: ArrowSchema
    private let key: [Int]?
    private let isOrdered: Bool
    private let includesPrevious: Bool
    private let storage: SubscriberScratch
    private var buffered: [ArrowRecordBatch] = []
    private var bufferedByteCount: Int = 0
    /// Its rows precede the buffered ones.
    private var large: LargeCommit?

    /// - Parameter isOrdered: whether removals and writes are each ordered by key. Otherwise a commit that has only one of the two
    ///   passes unchanged, and its keys aren't compared.
    init(
        of values: [ArrowField], key: [Int]?, isOrdered: Bool = false,
        includesPrevious: Bool = false, storage: SubscriberScratch
    ) {
        schema = RowChanges.schema(of: values)
        (self.key, self.isOrdered) = (key, isOrdered)
        (self.includesPrevious, self.storage) = (includesPrevious, storage)
    }

    /// Whether the caller must call `drain` or `spillIfFull` before it adds more.
    var isFull: Bool {
        bufferedByteCount >= Self.batchByteCount || buffered.count >= Self.bufferedCountMax
    }

    mutating func add(_ changes: RowChanges) {
        guard changes.count > 0 else { return }
        buffered.append(changes.rows)
        bufferedByteCount += changes.rows.byteCount
    }

    mutating func removeAll() { (buffered, bufferedByteCount, large) = ([], 0, nil) }

    /// All rows that haven't been drained must belong to one commit.
    mutating func spillIfFull() throws {
        if isFull { try spill(take(through: .max - 1)) }
    }

    /// Sends the commits up to an entry, which must be complete. At most one further commit may have begun.
    mutating func drain(through end: RaftIndex, _ send: Receiver) async throws {
        if let index = large?.index, index <= end {
            try spill(take(through: index))
            if let commit = large.take() { try await net(commit, send) }
        }
        if let changes = try take(through: end) {
            if !isOrdered, Self.isOneSided(changes.operations[...]) {
                try await send(changes)
            } else {
                try await deliver(net(changes), send)
            }
        }
        try spillIfFull()
    }

    /// A long comparison sends nothing, and must neither occupy its thread nor outlast its subscriber.
    static func pause() async throws {
        try Task.checkCancellation()
        await Task.yield()
    }

    private mutating func take(through end: RaftIndex) throws -> RowChanges? {
        guard !buffered.isEmpty else { return nil }
        let rows = try ArrowRecordBatch.joining(buffered)
        let count = RowChanges(rows).indexes.count(below: end + 1)
        (buffered, bufferedByteCount) = ([], 0)
        add(RowChanges(rows.slice(offset: count, length: rows.rowCount - count)))
        return count == 0 ? nil : RowChanges(rows.slice(offset: 0, length: count))
    }

    private func deliver(_ changes: [NetSweep.Change], _ send: Receiver) async throws {
        var batches = NetBatches(changes, includesPrevious: includesPrevious)
        while let batch = try batches.next() { try await send(batch) }
    }

    private static func isOneSided(_ operations: ArraySlice<RowChanges.Operation>) -> Bool {
        operations.allSatisfy(\.isRemoval) || !operations.contains(where: \.isRemoval)
    }

    // MARK: Small commits

    private func net(_ changes: RowChanges) throws -> [NetSweep.Change] {
        let (source, indexes) = (NetSweep.Source(changes), changes.indexes)
        let (sortKeys, keyByteCounts) = try NullableKeys.sortKeys(of: changes, key: key)
        var result: [NetSweep.Change] = []
        var first = 0
        while first < changes.count {
            let commit = first..<indexes.count(below: indexes.uint64(at: first) + 1, from: first)
            first = commit.upperBound
            guard isOrdered || !Self.isOneSided(source.operations[commit]) else {
                result += commit.lazy.map {
                    .init(
                        operation: source.operations[$0], row: .init(source: source, position: $0))
                }
                continue
            }
            let order = commit.sorted { left, right in
                sortKeys.withBytes(at: left) { own in
                    sortKeys.withBytes(at: right) { own.lexicographicallyPrecedes($0) }
                }
            }
            var sweep = NetSweep(key: key)
            try Self.add(order, of: source, sortKeys, keyByteCounts, to: &sweep)
            try sweep.finish()
            result += sweep.removals + sweep.writes
        }
        return result
    }

    private static func add(
        _ rows: some Sequence<Int>, of source: NetSweep.Source, _ sortKeys: ArrowArray,
        _ keyByteCounts: ArrowArray, to sweep: inout NetSweep
    ) throws {
        for row in rows {
            try sortKeys.withBytes(at: row) {
                try sweep.add(
                    .init(source: source, position: row), sortKey: $0,
                    keyByteCount: Int(keyByteCounts.int64(at: row)))
            }
        }
    }

    // MARK: A large commit

    private mutating func spill(_ changes: RowChanges?) throws {
        guard let changes else { return }
        var commit =
            large.take()
            ?? LargeCommit(
                index: changes.indexes.uint64(at: 0), rows: SpillingRows(schema: schema),
                space: storage.makeSpace())
        precondition(
            changes.indexes.uint64(at: changes.count - 1) == commit.index,
            "only one commit can be incomplete")
        let operations = changes.operations
        if operations.contains(where: \.isRemoval) { commit.hasRemovals = true }
        if operations.contains(.insert) { commit.hasWrites = true }
        try commit.rows.add(changes.rows)
        try commit.space.spillIfDue(&commit.rows)
        large = commit
    }

    private func net(_ commit: LargeCommit, _ send: Receiver) async throws {
        let space = storage.makeSpace()
        defer { withExtendedLifetime((commit.space, space)) {} }
        guard isOrdered || commit.hasRemovals && commit.hasWrites else {
            var scan = try commit.rows.scan(batchByteCountMax: Self.batchByteCount)
            while let rows = try scan.next() { try await send(RowChanges(rows)) }
            return
        }
        let sorted = try await sorted(commit.rows, in: space)
        if commit.hasRemovals { try await sweep(sorted, for: \.removals, send) }
        if commit.hasWrites { try await sweep(sorted, for: \.writes, send) }
    }

    /// Appends the sort key, the size of its key, and a number that distinguishes identical rows.
    private func sorted(_ rows: SpillingRows, in space: SubscriberScratch.Space) async throws
        -> SpillingRows
    {
        let extended = ArrowSchema(
            schema.fields + [
                NullableKeys.field, ArrowField("marble:key_bytes", .int64, nullable: false),
                ArrowField("marble:number", .int64, nullable: false),
            ])
        var sorted = SpillingRows(
            schema: extended, keyColumns: [schema.fields.count, schema.fields.count + 2])
        var scan = try rows.scan(batchByteCountMax: 4 * Self.batchByteCount)
        while let batch = try scan.next() {
            let (sortKeys, keyByteCounts) = try NullableKeys.sortKeys(
                of: RowChanges(batch), key: key)
            let numbers = try ArrowArray(
                Array(Int64(sorted.rowCount)..<Int64(sorted.rowCount + batch.rowCount)))
            try sorted.add(
                ArrowRecordBatch(
                    schema: extended, columns: batch.columns + [sortKeys, keyByteCounts, numbers]))
            try space.spillIfDue(&sorted)
            try await Self.pause()
        }
        return sorted
    }

    private func sweep(
        _ sorted: SpillingRows, for side: (NetSweep) -> [NetSweep.Change], _ send: Receiver
    ) async throws {
        var sweep = NetSweep(key: key)
        var scan = try sorted.scan(batchByteCountMax: 2 * Self.batchByteCount)
        let count = schema.fields.count
        while let batch = try scan.next() {
            let source = NetSweep.Source(RowChanges(batch.select(Array(0..<count))))
            try Self.add(
                0..<batch.rowCount, of: source, batch.columns[count], batch.columns[count + 1],
                to: &sweep)
            try await deliver(side(sweep), send)
            (sweep.removals, sweep.writes) = ([], [])
            try await Self.pause()
        }
        try sweep.finish()
        try await deliver(side(sweep), send)
    }
}
