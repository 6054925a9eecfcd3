internal import Foundation
package import MarbleFlight
internal import NIOCore

/// What a subscription to a table's changes requests.
package struct ChangeRequest: Sendable {
    package let table: String
    private let start: (any Encodable & Sendable)?
    package var columns: [String]?
    package var condition: String?
    package var parameters: [any Encodable & Sendable] = []
    package var details: MarbleChange.Details = []
    /// The sink whose netted changes are requested, and the key that replaces the table's.
    package var sink: (name: String, key: [String]?)?
    /// Whether the stream continues after the changes committed so far.
    package var follows: Bool = true

    /// - Parameter start: The log index after which the changes begin, or nil for new changes. The node validates it.
    package init(table: String, after start: (some BinaryInteger & Encodable & Sendable)?) {
        self.table = table
        self.start = start
    }

    /// - Parameters:
    ///   - index: The last position that a node has reported, if any.
    ///   - isTruncated: Whether a keyed stream has delivered a truncation after that position.
    fileprivate func ticket(after index: UInt64?, isTruncated: Bool) throws(FlightError)
        -> FlightTicket
    {
        var ticket: [String: any Encodable] = ["changes": table]
        ticket["columns"] = columns
        ticket["where"] = condition
        ticket["sink"] = sink?.name
        ticket["key"] = sink?.key
        if !follows { ticket["follow"] = false }
        if let index {
            ticket["after"] = index
        } else if let start {
            ticket["after"] = start
        }
        if !parameters.isEmpty { ticket["params"] = parameters.map(ConditionParameter.init) }
        if details.contains(.snapshot), index == nil { ticket["snapshot"] = true }
        if details.contains(.previous) { ticket["previous"] = true }
        if details.contains(.commitTime) { ticket["commit_time"] = true }
        if details.contains(.keyed) { ticket["keyed"] = true }
        if isTruncated { ticket["truncated"] = true }
        return FlightTicket(try JSONText.object(ticket))
    }
}

/// Tracks which changes were delivered, so that a subscription resumes without repeating or skipping rows. A stream can break
/// within a log entry, but resumes only between entries. The cursor does no I/O.
package struct ChangeCursor {
    private struct Progress: Decodable {
        var index: UInt64?
        /// The index of the snapshot that begins.
        var snapshot: UInt64?
        /// The entry that changed the table's columns, after which a new stream continues.
        var columnsChanged: UInt64?
        var notices: [String]?

        private enum CodingKeys: String, CodingKey {
            case index, snapshot, notices
            case columnsChanged = "columns_changed"
        }
    }

    private let request: ChangeRequest
    private var decoder = FlightBatchDecoder()
    /// All rows up to this index are delivered; nil until a node has reported a position, which also ends a snapshot.
    package private(set) var index: UInt64?
    /// The index of the snapshot that the current stream has begun but not completed.
    package private(set) var snapshotIndex: UInt64?
    /// Whether a node has reported a position or begun a snapshot.
    package private(set) var hasBegun: Bool = false
    /// Whether the current stream has got anywhere: it has sent new rows or reported a position. A schema or repeated rows don't count.
    private(set) var isServed: Bool = false
    /// The warnings in the last message. There are some while the table is a view whose rows are outdated by a failure.
    package private(set) var notices: [String] = []
    /// The number of delivered rows of each entry after `index`.
    private var deliveredCounts: [UInt64: Int] = [:]
    /// How many of these rows the current stream has yet to repeat.
    private var repeatedCount: Int = 0
    /// The entry of the last truncation that a keyed stream has delivered.
    private var truncationIndex: UInt64 = 0

    package init(_ request: ChangeRequest) { self.request = request }

    /// Nil until the current stream has sent it.
    package var schema: ArrowSchema? { decoder.schema }

    /// Returns the ticket of the next stream. An incomplete snapshot starts again, so the caller must void its rows.
    package mutating func resume() throws(FlightError) -> FlightTicket {
        if request.details.contains(.snapshot), index == nil { deliveredCounts = [:] }
        (snapshotIndex, isServed) = (nil, false)
        decoder = FlightBatchDecoder()
        repeatedCount = deliveredCounts.values.reduce(0, +)
        return try request.ticket(after: index, isTruncated: truncationIndex > index ?? .max)
    }

    /// Returns the rows of a message that are new, and whether the stream ends because the table's columns changed.
    package mutating func receive(
        _ message: FlightData
    ) throws(FlightError) -> (rows: ArrowRecordBatch?, isLast: Bool) {
        var rows: ArrowRecordBatch?
        if let batch = try decoder.decode(message) {
            rows = newRows(of: batch)
            if rows != nil || batch.rowCount == 0 { isServed = true }
        }
        let metadata = Data(message.appMetadata.readableBytesView)
        guard let progress = try? JSONDecoder().decode(Progress.self, from: metadata) else {
            return (rows, false)
        }
        notices = progress.notices ?? []
        if let snapshot = progress.snapshot { (hasBegun, snapshotIndex) = (true, snapshot) }
        if let complete = progress.columnsChanged ?? progress.index {
            if complete != index { isServed = true }
            (hasBegun, snapshotIndex, index) = (true, nil, complete)
            deliveredCounts = deliveredCounts.filter { $0.key > complete }
        }
        return (rows, progress.columnsChanged != nil)
    }

    /// One node can send a view's build as a truncation and all rows, after another has sent a part of its differences.
    private mutating func noteKeyedTruncation(in batch: ArrowRecordBatch) {
        guard batch.rowCount > 0, let indexes = batch.columns.last, indexes.type == .uint64,
            let operations = batch.columns.dropLast().last, operations.type == .utf8,
            operations.string(at: 0) == MarbleChange.Operation.truncate.rawValue,
            indexes.uint64(at: 0) != truncationIndex
        else { return }
        (truncationIndex, deliveredCounts, repeatedCount) = (indexes.uint64(at: 0), [:], 0)
    }

    private mutating func newRows(of batch: ArrowRecordBatch) -> ArrowRecordBatch? {
        if request.details.contains(.keyed) { noteKeyedTruncation(in: batch) }
        let skippedCount: Int = min(repeatedCount, batch.rowCount)
        repeatedCount -= skippedCount
        guard skippedCount < batch.rowCount else { return nil }
        if let indexes = batch.columns.last, indexes.type == .uint64 {
            var first: Int = skippedCount
            for row in skippedCount + 1...batch.rowCount
            where row == batch.rowCount || indexes.uint64(at: row) != indexes.uint64(at: first) {
                deliveredCounts[indexes.uint64(at: first), default: 0] += row - first
                first = row
            }
        }
        return batch.slice(offset: skippedCount, length: batch.rowCount - skippedCount)
    }
}
