/// Reserves the messages of a call that wait for its reader, which passes them on only as fast as its own client takes them.
struct UnreadMemory: Sendable {
    private let memory: CallerMemory
    private let backlogByteCount: Int
    private var reservation: MemoryReservation?
    private var reservedByteCount: Int = 0

    /// - Parameter backlogByteCount: what else the call holds once its reader is so far behind that reading pauses.
    init(_ memory: CallerMemory, backlogByteCount: Int) {
        self.memory = memory
        self.backlogByteCount = backlogByteCount
    }

    /// Keeps the largest amount until the call ends. Returns the refusal, if there is one.
    ///
    /// - Parameter messageByteCount: the size of a message that has arrived, like the one that the reader is using.
    mutating func cover(unreadByteCount: Int, messageByteCount: Int, isPaused: Bool) -> FlightError?
    {
        let byteCount = unreadByteCount + messageByteCount + (isPaused ? backlogByteCount : 0)
        guard byteCount > max(reservedByteCount, ReadMemory.stepByteCount) else { return nil }
        if reservation == nil { reservation = memory.reservation(for: .result) }
        do throws(FlightError) { try reservation?.resize(to: byteCount) } catch { return error }
        reservedByteCount = byteCount
        return nil
    }
}
