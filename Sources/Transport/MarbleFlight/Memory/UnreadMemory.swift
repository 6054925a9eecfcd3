/// Reserves the messages of a call that wait for its reader, which passes them on only as fast as its own client takes them.
struct UnreadMemory: Sendable {
    private let memory: CallerMemory
    private let backlogByteCount: Int
    private var reservation: MemoryReservation?
    /// What the reservation holds, or is waiting for.
    private var wantedByteCount: Int = 0

    /// A call may continue with so much while it waits for the memory. Its server limits the number of such calls.
    private static let waitingByteCountMax: Int = 8 << 20

    /// - Parameter backlogByteCount: what else the call holds once its reader is so far behind that reading pauses.
    init(_ memory: CallerMemory, backlogByteCount: Int) {
        self.memory = memory
        self.backlogByteCount = backlogByteCount
    }

    /// Keeps the largest amount until the call ends. Returns an immediate refusal.
    ///
    /// - Parameters:
    ///   - messageByteCount: the size of a message that has arrived, like the one that the reader is using.
    ///   - refuse: receives the refusal after a wait, on any thread, and possibly within this call.
    mutating func cover(
        unreadByteCount: Int, messageByteCount: Int, isPaused: Bool,
        refuse: @escaping @Sendable (FlightError) -> Void
    ) -> FlightError? {
        let byteCount = unreadByteCount + messageByteCount + (isPaused ? backlogByteCount : 0)
        guard byteCount > max(wantedByteCount, ReadMemory.stepByteCount) else { return nil }
        let own = reservation ?? memory.reservation(for: .result)
        reservation = own
        wantedByteCount = byteCount
        if own.tryResize(to: byteCount) { return nil }
        guard byteCount <= Self.waitingByteCountMax else {
            return memory.account.refusal(of: byteCount, for: .result)
        }
        own.wait(toHold: byteCount, patience: MemoryAccount.patience) { error in
            // A larger amount cancels the wait for a smaller one.
            if let error, error.code != .cancelled { refuse(error) }
        }
        return nil
    }
}
