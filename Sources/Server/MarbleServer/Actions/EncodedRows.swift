internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import NIOCore

/// Reads the rows of an action, which its JSON has as an Arrow IPC stream in Base64.
enum EncodedRows {
    /// The batches, their concatenation and the log entry exist at the same time.
    private static let copyCount: Int = 3

    /// - Parameter memory: the request's reservation, which grows if the rows are compressed or have dictionaries.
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
            guard case .recordBatch(let encoded) = event else { continue }
            // A write is one message, which has no room for dictionaries.
            let batch = try encoded.decodingDictionaries(byteCountMax: byteCountMax - byteCount)
            byteCount += batch.byteCount
            guard byteCount <= byteCountMax else {
                throw ArrowError(.limitExceeded, "its rows exceed \(byteCountMax) bytes")
            }
            batches.append(batch)
        }
        guard let schema = reader.schema, reader.isAtMessageBoundary else {
            throw ArrowError(.malformed, "the Arrow stream is truncated")
        }
        return batches.count > 1
            ? try .concatenate(batches) : batches.first ?? .empty(schema.withoutDictionaries)
    }
}
