internal import Foundation
internal import MarbleFlight
internal import NIOCore

/// An asynchronous sequence of record batches, each with up to 65,536 rows.
///
/// Each iteration performs a separate read. Leaving the loop early stops the read.
public struct MarbleBatches: AsyncSequence, Sendable {
    let database: MarbleDatabase
    let request: ReadRequest
    let table: String?
    let isWrite: Bool
    let routing: ReadRouting

    /// Creates an iterator. The read starts when the first batch is requested.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(read: self)
    }

    /// Reads all batches into memory. A result without rows is returned as one empty batch with the
    /// result's schema.
    public func all() async throws(MarbleDatabaseError) -> [ArrowRecordBatch] {
        try await collect().batches
    }

    /// Reads everything, and the index in the log of the moment that was read, where the database says it.
    func collect() async throws(MarbleDatabaseError) -> (batches: [ArrowRecordBatch], index: UInt64)
    {
        var iterator = makeAsyncIterator()
        var batches: [ArrowRecordBatch] = []
        while let batch = try await iterator.next() { batches.append(batch) }
        if batches.isEmpty, let schema = iterator.schema { batches = [.empty(schema)] }
        return (batches, iterator.index)
    }

    /// An iterator over the record batches.
    public struct AsyncIterator: AsyncIteratorProtocol {
        private struct Summary: Decodable { var index: UInt64 }

        private struct Stream {
            var messages: FlightReader<FlightData>.AsyncIterator
            var decoder = FlightBatchDecoder()
        }

        let read: MarbleBatches
        /// The streams that haven't ended; nil before the read has started. They are read in turn, while the others buffer.
        private var streams: [Stream]?
        fileprivate var schema: ArrowSchema?
        fileprivate var index: UInt64 = 0
        private var notices: NoticeReporter
        private var hasRows: Bool = false

        /// For how long a read that a busy node has refused is repeated.
        private static let patience: Duration = .seconds(30)

        init(read: MarbleBatches) {
            self.read = read
            notices = NoticeReporter(for: read.database)
        }

        /// The next batch; `nil` after the last one.
        public mutating func next() async throws(MarbleDatabaseError) -> ArrowRecordBatch? {
            try await next(isolation: nil)
        }

        /// Returns the next batch, running on the given actor.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(MarbleDatabaseError) -> ArrowRecordBatch? {
            var busySince: ContinuousClock.Instant?
            while true {
                do throws(MarbleDatabaseError) {
                    let batch = try await receive(isolation: actor)
                    hasRows = true
                    return batch
                } catch {
                    let since = busySince ?? .now
                    busySince = since
                    let waited = ContinuousClock.now - since
                    guard error.reason == .overloaded, !hasRows, !read.isWrite,
                        waited < Self.patience, !Task.isCancelled
                    else { throw error }
                    streams = nil
                    try? await Task.sleep(for: Swift.min(waited + .milliseconds(50), .seconds(1)))
                }
            }
        }

        private mutating func receive(
            isolation actor: isolated (any Actor)?
        ) async throws(MarbleDatabaseError) -> ArrowRecordBatch? {
            do throws(FlightError) {
                if streams == nil {
                    let ticket: FlightTicket = try read.request.ticket()
                    streams = try await read.database.calls.get(ticket, read.routing)
                        .map { Stream(messages: $0.makeAsyncIterator()) }
                }
                while streams?.isEmpty == false {
                    // A stream that fails stays first, so that the read can't continue without it.
                    let data = try await streams?[0].messages.next(isolation: actor)
                    guard var stream = streams?.removeFirst(), let data else { continue }
                    defer { streams?.append(stream) }
                    // The last message has no rows, and says what was read.
                    let bytes = data.appMetadata.readableBytesView
                    if !bytes.isEmpty {
                        let summary = try? JSONDecoder().decode(Summary.self, from: Data(bytes))
                        index = summary?.index ?? index
                    }
                    let isFirst = stream.decoder.schema == nil
                    let batch = try stream.decoder.decode(data)
                    schema = stream.decoder.schema
                    if isFirst, let schema { notices.report(in: schema) }
                    if let batch, batch.rowCount > 0 { return batch }
                }
                return nil
            } catch {
                throw MarbleDatabaseError(error, table: read.table, isWrite: read.isWrite)
            }
        }
    }
}

/// An asynchronous sequence of rows decoded as values of a type.
public struct MarbleRows<Row: Decodable & Sendable>: AsyncSequence, Sendable {
    let batches: MarbleBatches

    /// Creates an iterator. The read starts when the first row is requested.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(batches: batches.makeAsyncIterator())
    }

    /// Reads all rows into memory.
    public func all() async throws(MarbleDatabaseError) -> [Row] {
        var iterator = makeAsyncIterator()
        var rows: [Row] = []
        while let row = try await iterator.next() { rows.append(row) }
        return rows
    }

    /// An iterator over the rows.
    public struct AsyncIterator: AsyncIteratorProtocol {
        var batches: MarbleBatches.AsyncIterator
        private var rows: [Row] = []
        private var position = 0

        init(batches: MarbleBatches.AsyncIterator) { self.batches = batches }

        /// Returns the next row, or `nil` after the last row. Throws `invalidArgument`, identifying
        /// the row and column, if a value can't be decoded into its property.
        public mutating func next() async throws(MarbleDatabaseError) -> Row? {
            try await next(isolation: nil)
        }

        /// Returns the next row, running on the given actor.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(MarbleDatabaseError) -> Row? {
            while position == rows.count {
                guard let batch = try await batches.next(isolation: actor) else { return nil }
                do throws(ArrowError) {
                    rows = try ArrowRowDecoder().decode(from: batch)
                } catch {
                    throw MarbleDatabaseError(error, table: batches.read.table)
                }
                position = 0
            }
            position += 1
            return rows[position - 1]
        }
    }
}
