internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import NIOCore

/// Reads the rows of an action, which its JSON has as an Arrow IPC stream in Base64.
enum EncodedRows {
    /// The batches, their concatenation and the log entry exist at the same time.
    private static let copyCount: Int = 3

    /// - Parameter memory: the request's reservation, which grows if the rows are compressed.
    static func read(_ text: String?, _ name: String, memory: MemoryReservation) throws
        -> ArrowRecordBatch?
    {
        guard let text else { return nil }
        guard let stream = Data(base64Encoded: text).map({ ByteBuffer(bytes: $0) }) else {
            throw FlightError(.invalidArgument, "\(name) isn't base64")
        }
        var limit: Int = stream.readableBytes + 1024
        while true {
            do throws(ArrowError) {
                return try rows(of: stream, byteCountMax: limit)
            } catch {
                guard error.code == .limitExceeded, limit < ArrowLimits.uncompressedByteCountMax
                else {
                    throw FlightError(
                        .invalidArgument, "\(name) is not an Arrow IPC stream: \(error.message)",
                        cause: error)
                }
            }
            try memory.grow(by: copyCount * (limit / 2))
            limit += limit / 2
        }
    }

    private static func rows(of stream: ByteBuffer, byteCountMax: Int) throws(ArrowError)
        -> ArrowRecordBatch
    {
        var reader = ArrowStreamReader(bodyByteCountMax: byteCountMax)
        reader.append(ArrowBuffer(stream))
        // More memory doesn't help a schema that exceeds a limit.
        do throws(ArrowError) { _ = try reader.next() } catch {
            throw ArrowError(.malformed, error.message)
        }
        var batches: [ArrowRecordBatch] = []
        var byteCount: Int = 0
        while let event = try reader.next() {
            guard case .recordBatch(let batch) = event else { continue }
            byteCount += batch.byteCount - sharedByteCount(of: batch, with: batches.last)
            guard byteCount <= byteCountMax else {
                throw ArrowError(.limitExceeded, "its rows exceed \(byteCountMax) bytes")
            }
            batches.append(batch)
        }
        guard let schema = reader.schema, reader.isAtMessageBoundary else {
            throw ArrowError(.malformed, "the Arrow stream is truncated")
        }
        return batches.count > 1 ? try .concatenate(batches) : batches.first ?? .empty(schema)
    }

    /// The size of the dictionaries that a batch has in common with the previous one. Their concatenation shares them too.
    private static func sharedByteCount(
        of batch: ArrowRecordBatch, with previous: ArrowRecordBatch?
    ) -> Int {
        zip(batch.columns, previous?.columns ?? []).reduce(0) { sum, columns in
            guard let own = columns.0.dictionary, let other = columns.1.dictionary,
                own.sharesMemory(with: other)
            else { return sum }
            return sum + own.byteCount
        }
    }
}
