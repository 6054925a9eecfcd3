internal import Foundation
internal import MarbleFlight
internal import NIOCore

/// The rows that one operation changed in a table at one log entry. A large write may be delivered
/// as several changes.
public struct MarbleChange: Sendable {
    /// The kind of change.
    public struct Operation: RawRepresentable, Hashable, Sendable {
        /// The operation's name on the wire.
        public let rawValue: String

        /// Creates an operation from its name on the wire.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// Rows were written, replacing any rows with the same keys.
        public static let upsert = Operation(rawValue: "upsert")
        /// Rows with new keys were written.
        public static let insert = Operation(rawValue: "insert")
        /// Rows were removed.
        public static let delete = Operation(rawValue: "delete")
        /// All rows were removed at once.
        public static let truncate = Operation(rawValue: "truncate")
    }

    /// The kind of change.
    public var operation: Operation
    /// The log index of the change. It is the same on all nodes and increases with later writes.
    public var index: UInt64
    /// The rows as written. Deleted rows contain only the key; their other columns are null. The
    /// batch is empty for ``Operation/truncate``.
    public var rows: ArrowRecordBatch

    /// Decodes the rows as values of a type, as
    /// ``MarbleDatabase/read(_:as:where:_:order:limit:consistency:)`` does. To decode deleted rows,
    /// properties outside the key must be optional.
    public func rows<Row: Decodable>(as type: Row.Type) throws(MarbleDatabaseError) -> [Row] {
        do {
            return try ArrowRowDecoder().decode(from: rows)
        } catch {
            throw MarbleDatabaseError(error, table: nil)
        }
    }
}

extension MarbleDatabase {
    /// Subscribes to a table's change feed (change data capture): every write, from any client on
    /// any node, in commit order.
    ///
    /// ```swift
    /// for try await change in db.subscribe(to: "trades") { print(change.operation.rawValue, change.rows) }
    /// ```
    /// The subscription continues until you leave the loop, even across node failures and schema
    /// changes; later changes have the new columns. Nodes retain only recent changes. If a
    /// requested change is no longer retained, the sequence throws `conflict`; read the table and
    /// subscribe again.
    /// - Parameters:
    ///   - table: The table's name.
    ///   - columns: The columns to return, in order, or `nil` for all columns.
    ///   - index: The ``MarbleChange/index`` after which to start. Pass 0 to start at the table's
    ///     creation, or `nil` to receive only new changes.
    public func subscribe(
        to table: String, columns: [String]? = nil, after index: UInt64? = nil
    ) -> MarbleChanges {
        MarbleChanges(database: self, table: table, columns: columns, start: index)
    }
}

/// An unbounded asynchronous sequence of a table's changes.
public struct MarbleChanges: AsyncSequence, Sendable {
    let database: MarbleDatabase
    let table: String
    let columns: [String]?
    let start: UInt64?

    /// Creates an iterator. The subscription starts when the first change is requested.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(changes: self)
    }

    /// An iterator over the changes.
    public struct AsyncIterator: AsyncIteratorProtocol {
        private struct Progress: Decodable {
            var index: UInt64
            /// The entry that gave the table other columns, with which a new subscription goes on.
            var columnsChanged: UInt64?

            private enum CodingKeys: String, CodingKey {
                case index
                case columnsChanged = "columns_changed"
            }
        }

        private static let pauses = (first: Duration.milliseconds(50), last: Duration.seconds(1))
        private static let patience = Duration.seconds(60)

        private let changes: MarbleChanges
        private var messages: FlightReader<FlightData>.AsyncIterator?
        private var decoder = FlightBatchDecoder()
        /// Nothing up to here is missing; nil before anything was heard.
        private var index: UInt64?
        /// How many rows behind that have been taken already.
        private var takenCount = 0
        /// How many of them come once more, after a new beginning.
        private var repeatedCount = 0
        private var ready: [MarbleChange] = []
        private var position = 0
        /// When the database could first not be reached, since it last could.
        private var failedSince: ContinuousClock.Instant?

        init(changes: MarbleChanges) {
            self.changes = changes
            index = changes.start
        }

        /// Waits for the next change and returns it, or returns `nil` if the task is cancelled.
        public mutating func next() async throws(MarbleDatabaseError) -> MarbleChange? {
            try await next(isolation: nil)
        }

        /// Returns the next change, running on the given actor.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(MarbleDatabaseError) -> MarbleChange? {
            while position == ready.count {
                ready = []
                position = 0
                do throws(FlightError) {
                    try await receive(isolation: actor)
                } catch {
                    if Task.isCancelled { return nil }
                    try await recover(from: error, isolation: actor)
                }
            }
            position += 1
            return ready[position - 1]
        }

        private mutating func receive(
            isolation actor: isolated (any Actor)?
        ) async throws(FlightError) {
            if messages == nil {
                var ticket: [String: any Encodable] = ["changes": changes.table]
                ticket["columns"] = changes.columns
                ticket["after"] = index
                decoder = FlightBatchDecoder()
                repeatedCount = takenCount
                messages = try await changes.database.calls.get(
                    FlightTicket(try JSONText.object(ticket))
                ).makeAsyncIterator()
            }
            guard let data = try await messages?.next(isolation: actor) else {
                throw FlightError(.unavailable, "the node has ended the subscription")
            }
            failedSince = nil
            let batch = try decoder.decode(data)
            if let batch, batch.rowCount > 0 {
                let repeated = Swift.min(repeatedCount, batch.rowCount)
                repeatedCount -= repeated
                takenCount += batch.rowCount - repeated
                take(batch.slice(offset: repeated, length: batch.rowCount - repeated))
            }
            let bytes = Data(data.appMetadata.readableBytesView)
            guard let progress = try? JSONDecoder().decode(Progress.self, from: bytes) else {
                return
            }
            if let changed = progress.columnsChanged {
                (index, takenCount, messages) = (changed, 0, nil)
                return
            }
            guard progress.index != index else { return }
            index = progress.index
            takenCount = 0
            guard let indexes = batch?.columns.last, indexes.type == .uint64 else { return }
            takenCount = (0..<indexes.length).count { indexes.uint64(at: $0) > progress.index }
        }

        /// Splits rows into the operations that they came by.
        private mutating func take(_ batch: ArrowRecordBatch) {
            let columnCount = batch.columns.count - 2
            guard columnCount >= 0 else { return }
            let (operations, indexes) = (batch.columns[columnCount], batch.columns[columnCount + 1])
            guard operations.type == .utf8, indexes.type == .uint64 else { return }
            let rows = batch.select(Array(0..<columnCount))
            var first = 0
            for row in 1..<batch.rowCount + 1
            where row == batch.rowCount || indexes.uint64(at: row) != indexes.uint64(at: first)
                || operations.string(at: row) != operations.string(at: first)
            {
                let operation = MarbleChange.Operation(rawValue: operations.string(at: first))
                ready.append(
                    MarbleChange(
                        operation: operation, index: indexes.uint64(at: first),
                        rows: rows.slice(
                            offset: first, length: operation == .truncate ? 0 : row - first)))
                first = row
            }
        }

        /// Waits before it is tried again, where that may help.
        private mutating func recover(
            from error: FlightError, isolation actor: isolated (any Actor)?
        ) async throws(MarbleDatabaseError) {
            messages = nil
            let now = ContinuousClock.now
            let since = failedSince ?? now
            failedSince = since
            guard error.code == .unavailable, now - since < Self.patience else {
                var failure = MarbleDatabaseError(error, table: changes.table)
                if error.code == .outOfRange { failure.code = .conflict }
                throw failure
            }
            let pause = Swift.min(Swift.max(Self.pauses.first, (now - since) / 2), Self.pauses.last)
            try? await Task.sleep(for: pause)
        }
    }
}
