public import Foundation
internal import MarbleFlight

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
        /// Rows expired. The change has one row, whose retention column holds the cut-off: all rows
        /// with an earlier value were removed.
        public static let expire = Operation(rawValue: "expire")
        /// The table had these rows when the subscription began.
        public static let snapshot = Operation(rawValue: "snapshot")
    }

    /// What a subscription delivers besides the changed rows.
    public struct Details: OptionSet, Sendable {
        /// The bits of the details.
        public let rawValue: Int

        /// Creates a set from its bits.
        public init(rawValue: Int) { self.rawValue = rawValue }

        /// The table's current rows precede the changes. If a node fails among them, they begin
        /// again after a ``Operation/truncate``.
        public static let snapshot = Details(rawValue: 1 << 0)
        /// ``MarbleChange/previous``. Requires the table option `keep_changes`.
        public static let previous = Details(rawValue: 1 << 1)
        /// ``MarbleChange/commitTime``. Requires the table option `keep_changes`.
        public static let commitTime = Details(rawValue: 1 << 2)
        /// The changes of a materialized view follow its key: a changed row is one ``Operation/upsert``,
        /// and a ``Operation/delete`` removes a key. Requires a view with a key.
        public static let keyed = Details(rawValue: 1 << 3)
    }

    /// The kind of change.
    public var operation: Operation
    /// The log index of the change. It is the same on all nodes and increases with later writes.
    public var index: UInt64
    /// The rows as written. Deleted rows contain only the key; their other columns are null. The
    /// batch is empty for ``Operation/truncate``.
    public var rows: ArrowRecordBatch
    /// For each row, the row that it replaced or deleted. It is `nil` if the keys were new, or if the
    /// subscription doesn't include ``Details/previous``.
    public var previous: ArrowRecordBatch?
    /// When the leader committed the change. It is `nil` for a snapshot, or if the subscription
    /// doesn't include ``Details/commitTime``.
    public var commitTime: Date?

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
    /// changes; later changes have the new columns. Nodes retain only recent changes, unless the
    /// table has the option `keep_changes`. If a requested change is no longer retained, the sequence
    /// throws `conflict`; read the table and subscribe again.
    /// - Parameters:
    ///   - table: The table's name.
    ///   - columns: The columns to return, in order, or `nil` for all columns.
    ///   - index: The ``MarbleChange/index`` after which to start. Pass 0 to start at the table's
    ///     creation, or `nil` to receive only new changes.
    public func subscribe(
        to table: String, columns: [String]? = nil, after index: UInt64? = nil
    ) -> MarbleChanges {
        subscribe(to: table, columns: columns, where: nil, after: index)
    }

    /// Subscribes to the changes of some rows, or to more than the changed rows.
    ///
    /// ```swift
    /// db.subscribe(to: "trades", where: "price > ?", [100], including: [.snapshot, .previous])
    /// ```
    /// - Parameters:
    ///   - table: The table's name.
    ///   - columns: The columns to return, in order, or `nil` for all columns.
    ///   - condition: A row filter in SQL syntax. A row that stops matching is delivered as a delete.
    ///     A condition on columns outside the primary key requires the table option `keep_changes`.
    ///   - parameters: The values for the condition's `?` placeholders.
    ///   - index: The ``MarbleChange/index`` after which to start, as for
    ///     ``subscribe(to:columns:after:)``. It can't be combined with a snapshot.
    ///   - details: What to deliver besides the changed rows.
    public func subscribe(
        to table: String, columns: [String]? = nil, where condition: String? = nil,
        _ parameters: [any Encodable & Sendable] = [], after index: UInt64? = nil,
        including details: MarbleChange.Details = []
    ) -> MarbleChanges {
        var request = ChangeRequest(table: table, after: index)
        (request.columns, request.details) = (columns, details)
        (request.condition, request.parameters) = (condition, parameters)
        return MarbleChanges(database: self, request: request)
    }
}

/// An unbounded asynchronous sequence of a table's changes.
public struct MarbleChanges: AsyncSequence, Sendable {
    let database: MarbleDatabase
    let request: ChangeRequest

    /// Creates an iterator. The subscription starts when the first change is requested.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(changes: self)
    }

    /// An iterator over the changes.
    public struct AsyncIterator: AsyncIteratorProtocol {
        private static let pauses = (first: Duration.milliseconds(50), last: Duration.seconds(1))
        private static let patience = Duration.seconds(60)

        private let changes: MarbleChanges
        private var messages: FlightReader<FlightData>.AsyncIterator?
        private var cursor: ChangeCursor
        private var notices: NoticeReporter
        /// What voids the rows of a snapshot that is still incomplete.
        private var snapshotReset: MarbleChange?
        private var ready: [MarbleChange] = []
        private var position = 0
        /// When the subscription first failed, since a node last served it.
        private var failedSince: ContinuousClock.Instant?

        init(changes: MarbleChanges) {
            self.changes = changes
            cursor = ChangeCursor(changes.request)
            notices = NoticeReporter(for: changes.database)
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
                if let reset = snapshotReset.take() { return ready.append(reset) }
                let ticket: FlightTicket = try cursor.resume()
                messages = try await changes.database.calls.get(ticket).makeAsyncIterator()
            }
            guard let data = try await messages?.next(isolation: actor) else {
                throw FlightError(.unavailable, "the node has ended the subscription")
            }
            let (rows, isLast) = try cursor.receive(data)
            if cursor.isServed { failedSince = nil }
            notices.report(cursor.notices)
            if let rows { take(rows) }
            if isLast { messages = nil }
            if cursor.index != nil { snapshotReset = nil }
        }

        /// Splits rows into the operations that they came by.
        private mutating func take(_ batch: ArrowRecordBatch) {
            var columns: [ArrowArray] = batch.columns
            guard let indexes = columns.popLast(), let operations = columns.popLast(),
                operations.type == .utf8, indexes.type == .uint64
            else { return }
            let details: MarbleChange.Details = changes.request.details
            let times: ArrowArray? = details.contains(.commitTime) ? columns.popLast() : nil
            let previous: ArrowArray? = details.contains(.previous) ? columns.popLast() : nil
            let rows = batch.select(Array(columns.indices))
            let previousRows: ArrowRecordBatch? = previous.flatMap { previous in
                try? ArrowRecordBatch(
                    schema: rows.schema,
                    columns: rows.schema.fields.compactMap { previous.field($0.name) })
            }
            var first = 0
            for row in 1..<batch.rowCount + 1
            where row == batch.rowCount || indexes.uint64(at: row) != indexes.uint64(at: first)
                || operations.string(at: row) != operations.string(at: first)
                || previous?.isNull(row) != previous?.isNull(first)
            {
                let operation = MarbleChange.Operation(rawValue: operations.string(at: first))
                var change = MarbleChange(
                    operation: operation, index: indexes.uint64(at: first),
                    rows: rows.slice(
                        offset: first, length: operation == .truncate ? 0 : row - first)
                )
                if previous?.isNull(first) == false {
                    change.previous = previousRows?.slice(offset: first, length: row - first)
                }
                if let times, case .timestamp = times.type, !times.isNull(first) {
                    change.commitTime = Date(
                        timeIntervalSince1970: Double(times.int64(at: first)) / 1e6)
                }
                if operation == .snapshot {
                    snapshotReset = MarbleChange(
                        operation: .truncate, index: change.index,
                        rows: rows.slice(offset: 0, length: 0))
                }
                ready.append(change)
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
            guard error.code == .unavailable || error.reason == .overloaded,
                now - since < Self.patience
            else {
                var failure = MarbleDatabaseError(error, table: changes.request.table)
                if error.code == .outOfRange { failure.code = .conflict }
                // The node knows whether the table was dropped or replaced.
                if error.code == .notFound, cursor.hasBegun { failure.message = error.message }
                throw failure
            }
            let pause = Swift.min(Swift.max(Self.pauses.first, (now - since) / 2), Self.pauses.last)
            try? await Task.sleep(for: pause)
        }
    }
}
