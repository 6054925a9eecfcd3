import NIOConcurrencyHelpers

/// A ``MemoryAccount`` as one caller uses it.
package struct CallerMemory: Sendable {
    package let account: MemoryAccount
    package let owner: MemoryOwner

    package init(_ account: MemoryAccount, owner: MemoryOwner) {
        (self.account, self.owner) = (account, owner)
    }

    /// The same caller, whose small requests may use the operators' reserve.
    package var asOperator: CallerMemory { CallerMemory(account, owner: owner.asOperator) }

    /// What the caller has reserved.
    package var byteCount: Int {
        account.state.withLockedValue { $0.ledger.usedByOwner[owner.key]?.byteCount ?? 0 }
    }

    /// Returns an empty reservation, without taking a lock.
    package func reservation(for purpose: MemoryPurpose) -> MemoryReservation {
        MemoryReservation(self, purpose: purpose)
    }

    /// Reserves memory now, or throws.
    package func reserve(_ byteCount: Int, for purpose: MemoryPurpose) throws(FlightError)
        -> MemoryReservation
    {
        let reservation = reservation(for: purpose)
        try reservation.resize(to: byteCount)
        return reservation
    }

    /// Reserves memory, and waits for it if necessary; see ``MemoryReservation/wait(toHold:patience:isolation:)``.
    package func wait(
        toReserve byteCount: Int, for purpose: MemoryPurpose,
        patience: Duration = MemoryAccount.patience, isolation: isolated (any Actor)? = #isolation
    ) async throws(FlightError) -> MemoryReservation {
        let reservation = reservation(for: purpose)
        try await reservation.wait(toHold: byteCount, patience: patience)
        return reservation
    }
}
