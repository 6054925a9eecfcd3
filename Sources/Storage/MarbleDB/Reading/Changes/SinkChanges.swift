package import MarbleArrow
import MarbleQuery
package import MarbleRaft
import MarbleStore

/// Turns the rows of a journal into the messages of a sink: netted commits, whose key is unique.
package struct SinkChanges {
    /// What the sink receives.
    package let schema: ArrowSchema
    /// The names of the key's columns; nil if whole rows are netted.
    package let key: [String]?
    /// The keys at the sink's position. They must be set before the first changes if there is an `uncheckedKey`.
    package var liveKeys: LiveKeys?
    private let isKeyUnique: Bool
    private let subscription: ChangeSubscription
    private let storage: SubscriberScratch
    private let catalog: SharedCatalog
    private var netting: ChangeNetting
    private var detector: RewriteDetector

    private static let keyMetadataKey: String = "marble.key"

    /// - Parameters:
    ///   - given: the sink's own key.
    ///   - keyOfView: returns the names of the key's columns; nil if there is no key.
    package init(
        _ held: HeldChanges, key given: [String]?, in database: Database,
        storage: SubscriberScratch,
        keyOfView: (MaterializedView) -> [String]?
    ) throws {
        subscription = held.subscription
        let columns = subscription.selection.selected
        let view = database.catalog.views.owner(of: subscription.table)
        var own = held.primaryKey.isEmpty ? view.flatMap(keyOfView) : held.primaryKey
        // Only the current key of a view is known, which its predecessor may not have had.
        if own?.contains(where: { columns.index(of: $0) == nil }) == true { own = nil }
        if let given {
            isKeyUnique = !held.primaryKey.isEmpty && held.primaryKey.allSatisfy(given.contains)
        } else {
            isKeyUnique = !held.primaryKey.isEmpty || !held.isRedefined || own?.isEmpty != false
        }
        key = given ?? own
        var metadata = subscription.schema.metadata
        metadata[Self.keyMetadataKey] = key?.jsonText
        schema = ArrowSchema(subscription.schema.fields, metadata: metadata)
        self.storage = storage
        catalog = database.catalog
        detector = RewriteDetector(after: held.priorChangeIndex, hasKey: key != nil)
        netting = ChangeNetting(
            of: columns.fields, key: try key.map { try HeldChanges.positions(of: $0, in: columns) },
            includesPrevious: subscription.selection.options.includesPrevious, storage: storage)
    }

    // MARK: The key

    /// The key, if it may have duplicates and `liveKeys` isn't set yet.
    package var uncheckedKey: [String]? { isKeyUnique || liveKeys != nil ? nil : key }

    /// An empty set for the keys of a read with these columns.
    package func makeLiveKeys(for columns: ArrowSchema) throws -> LiveKeys {
        try LiveKeys(
            of: columns.select(HeldChanges.positions(of: key ?? [], in: columns)).fields,
            storage: storage)
    }

    /// Passes rows of `HeldChanges.changes(ofKey:)` to `LiveKeys.undo`.
    package func undo(_ stored: ArrowRecordBatch, in keys: inout LiveKeys) throws {
        let fields = JournalColumns(ofSegment: stored.schema).table.fields
        try keys.undo(Self.changes(in: stored, schema: RowChanges.schema(of: fields)))
    }

    /// The error that the sink receives for an error of this type or of `LiveKeys`.
    package func explained(_ error: any Error) -> any Error {
        let table = subscription.table
        switch error {
        case let error as ArrowError: return DatabaseError(error, in: "table \"\(table)\"")
        case let error as StoreError: return DatabaseError(error, table: table)
        case let error as DuplicateKey:
            return DatabaseError(
                .failedPrecondition,
                "the key (\((key ?? []).joined(separator: ", "))) is not unique: several rows of \"\(table)\" have had the value (\(error.text)) at once; choose another key or remove the duplicates, then run the sink with --recopy"
            )
        default: return error
        }
    }

    // MARK: Changes

    /// Whether `drain` is due.
    package var isFull: Bool { netting.isFull }

    /// Adds rows of `HeldChanges.changes(after:)`.
    package mutating func add(_ stored: ArrowRecordBatch) throws {
        try detector.note(journal: stored) { [subscription, catalog] in
            .init(
                of: subscription.table, columns: subscription.selection.selected,
                in: catalog.current)
        }
        try netting.add(Self.changes(in: stored, schema: netting.schema))
    }

    private static func changes(in stored: ArrowRecordBatch, schema: ArrowSchema) throws
        -> RowChanges
    {
        guard let changes = try RowChanges(journal: stored, schema: schema) else {
            throw SinkFeedError.lost("the old rows of a commit could not be recorded")
        }
        return changes
    }

    /// Sends the commits up to an entry. A batch either ends with a commit and has a later index, or has only rows of one
    /// incomplete commit and repeats the index.
    package mutating func drain(
        after start: RaftIndex, through end: RaftIndex,
        _ send: (ChangeSubscription.Batch, RewriteDetector.Findings) async throws -> Void
    ) async throws {
        let subscription = subscription
        var keys = liveKeys.take()
        defer { liveKeys = keys }
        var detector = detector
        defer { self.detector = detector }
        var (last, complete): (ArrowRecordBatch?, RaftIndex) = (nil, start)
        try await netting.drain(through: end) { changes in
            try keys?.apply(changes)
            detector.note(net: changes)
            let marked = try subscription.selection.rows(ofNet: changes)
            for batch in try subscription.cut([marked], from: 0, through: 0) {
                guard let rows = exchange(&last, with: batch.rows) else { continue }
                let column = rows.columns.count - 1
                let next = batch.rows.columns[column].uint64(at: 0)
                let count = rows.columns[column].count(below: next)
                if count > 0 { complete = next - 1 }
                for part in [0..<count, count..<rows.rowCount] where !part.isEmpty {
                    let slice = rows.slice(offset: part.lowerBound, length: part.count)
                    try await send(.init(rows: slice, index: complete), detector.findings)
                }
            }
        }
        if let last { try await send(.init(rows: last, index: end), detector.findings) }
        detector.forget(through: end)
    }
}
