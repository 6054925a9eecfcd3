extension FlightStream {
    /// The caller's part of the server's account.
    package var memory: CallerMemory {
        CallerMemory(
            limits.account ?? .unlimited,
            owner: MemoryOwner(identity: identity, address: remoteAddress))
    }

    /// Reserves memory for a large message that is kept for a while, from the same budget as that of messages
    /// that are still arriving. Callable from any thread.
    ///
    /// - Returns: whether the budget allowed it; if so, end the reservation with ``giveMemoryBack(_:)``.
    package func keepMemory(_ byteCount: Int) -> Bool {
        limits.budget.reserve(byteCount)
    }

    /// The message isn't kept any more.
    package func giveMemoryBack(_ byteCount: Int) {
        limits.budget.release(byteCount)
    }
}
