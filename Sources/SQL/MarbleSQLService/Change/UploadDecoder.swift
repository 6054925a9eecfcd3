internal import MarbleArrow
internal import MarbleFlight
internal import NIOCore

/// Decodes a client's Arrow stream to batches without dictionaries, and reserves their memory first.
///
/// A batch can be far larger than its message, so it is decoded under a limit, which doubles until the batch fits.
struct UploadDecoder {
    /// A smaller stream needs no reservation.
    private static let freeByteCount: Int = 32 << 10

    private let reservation: MemoryReservation
    private let dictionaryByteCountMax: Int
    private var decoder: FlightBatchDecoder
    /// An upper bound, because it includes replaced dictionaries.
    private var dictionaryByteCount: Int = 0

    init(_ reservation: MemoryReservation) {
        self.reservation = reservation
        dictionaryByteCountMax = min(reservation.memory.account.requestByteCountMax / 3, 1 << 30)
        decoder = FlightBatchDecoder(dictionariesByteCountMax: dictionaryByteCountMax)
    }

    var schema: ArrowSchema? { decoder.schema }

    /// Returns nil for a message without a batch. The batch stays reserved until the next call.
    ///
    /// - Parameter keptByteCount: what the caller holds of this stream, including the message.
    /// - Throws: Arrow's `limitExceeded` if the dictionaries' values make the batch exceed `byteCountMax`.
    mutating func decode(
        _ message: FlightData, byteCountMax: Int, keptByteCount: Int,
        isolation: isolated (any Actor)? = #isolation
    ) async throws -> ArrowRecordBatch? {
        var held: Int = keptByteCount + dictionaryByteCount
        // The message is in memory already.
        if held > Self.freeByteCount { reservation.force(to: held) }
        var limit: Int = 4096
        let hadSchema: Bool = schema != nil
        var decoded: ArrowRecordBatch?
        while true {
            try await reserve(held + limit)
            decoder.uncompressedByteCountMax = limit
            do throws(FlightError) {
                decoded = try decoder.decode(message)
                break
            } catch {
                guard error.code == .resourceExhausted, limit < ArrowLimits.uncompressedByteCountMax
                else { throw error }
            }
            limit = min(2 * max(limit, message.byteCount), ArrowLimits.uncompressedByteCountMax)
        }
        guard let decoded else {
            if hadSchema, message.dataHeader.readableBytes > 0 {
                dictionaryByteCount = min(
                    dictionaryByteCount + max(limit, message.byteCount), dictionaryByteCountMax)
            }
            return nil
        }
        guard decoded.schema.hasDictionaries else {
            return try decoded.decodingDictionaries(byteCountMax: byteCountMax)
        }
        held += limit
        while true {
            limit = min(2 * max(limit, message.byteCount), byteCountMax)
            try await reserve(held + limit)
            do throws(ArrowError) {
                return try decoded.decodingDictionaries(byteCountMax: limit)
            } catch {
                guard error.code == .limitExceeded, limit < byteCountMax else { throw error }
            }
        }
    }

    private func reserve(_ byteCount: Int, isolation: isolated (any Actor)? = #isolation)
        async throws
    {
        if byteCount > Self.freeByteCount { try await reservation.wait(toHold: byteCount) }
    }
}
