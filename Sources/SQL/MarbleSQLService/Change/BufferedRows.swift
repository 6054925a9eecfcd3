package import MarbleArrow
package import MarbleFlight

/// The rows of a client's Arrow stream, held in memory up to a limit.
package struct BufferedRows {
    /// All messages so far, including one that exceeded the limit.
    private(set) var messages: [FlightData] = []
    /// The batches that have rows, without dictionaries.
    package private(set) var batches: [ArrowRecordBatch] = []

    private let byteCountMax: Int
    private var decoder: UploadDecoder
    private var rowByteCount = 0
    private var messageByteCount = 0

    /// - Parameter reservation: grows with the rows.
    package init(byteCountMax: Int, reservation: MemoryReservation) {
        self.byteCountMax = byteCountMax
        decoder = UploadDecoder(reservation)
    }

    /// Nil until the stream's schema has arrived.
    package var schema: ArrowSchema? { decoder.schema }

    /// Adds a message, and returns false if the stream then exceeds the limit.
    package mutating func append(
        _ message: FlightData, isolation: isolated (any Actor)? = #isolation
    ) async throws -> Bool {
        messages.append(message)
        // Messages without rows take memory too, so headers count, with some allowance.
        messageByteCount += message.byteCount + MemoryLayout<FlightData>.size
        guard messageByteCount <= 2 * byteCountMax + (1 << 20) else { return false }
        let plain: ArrowRecordBatch?
        do {
            // Rows that haven't expanded share the memory of their messages.
            plain = try await decoder.decode(
                message, byteCountMax: byteCountMax,
                keptByteCount: max(messageByteCount, rowByteCount))
        } catch let error as ArrowError where error.code == .limitExceeded {
            return false
        }
        guard let plain, plain.rowCount > 0 else { return true }
        rowByteCount += plain.byteCount
        batches.append(plain)
        return rowByteCount <= byteCountMax
    }
}
