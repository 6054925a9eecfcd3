package import MarbleArrow
package import MarbleFlight

/// The rows of a client's Arrow stream, held in memory up to a limit.
package struct BufferedRows {
    /// All messages so far, including one that exceeded the limit.
    private(set) var messages: [FlightData] = []
    /// The batches that have rows, without dictionaries.
    package private(set) var batches: [ArrowRecordBatch] = []

    private let byteCountMax: Int
    private var decoder = FlightBatchDecoder()
    private var rowByteCount = 0
    private var messageByteCount = 0

    package init(byteCountMax: Int) { self.byteCountMax = byteCountMax }

    /// Nil until the stream's schema has arrived.
    package var schema: ArrowSchema? { decoder.schema }

    /// Adds a message, and returns false if the stream then exceeds the limit.
    package mutating func append(_ message: FlightData) throws -> Bool {
        messages.append(message)
        // Messages without rows take memory too, so headers count, with some allowance.
        messageByteCount += message.byteCount + MemoryLayout<FlightData>.size
        guard messageByteCount <= 2 * byteCountMax + (1 << 20) else { return false }
        guard let rows = try decoder.decode(message), rows.rowCount > 0 else { return true }
        let plain: ArrowRecordBatch
        do throws(ArrowError) {
            plain = try rows.decodingDictionaries(byteCountMax: byteCountMax)
        } catch {
            guard error.code == .limitExceeded else { throw error }
            return false
        }
        rowByteCount += plain.byteCount
        batches.append(plain)
        return rowByteCount <= byteCountMax
    }
}
