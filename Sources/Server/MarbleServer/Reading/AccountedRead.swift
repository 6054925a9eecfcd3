internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// Gives a read of the engine its memory from the node's account.
struct AccountedRead: ReadAllowance {
    let memory: ReadMemory
    let entries: SharedEntries
    /// Nil if a write returns only after the client has taken its message.
    var writer: FlightWriter<FlightData>?

    var changeByteCountMax: Int {
        ReadMemory.changeByteCountMax(in: memory.reservation.memory.account)
    }

    func plan(batchByteCount: Int) -> Int { memory.plan(batchByteCount: batchByteCount) }

    func tryHold(batchByteCount: Int, besides heldByteCount: Int) -> Bool {
        memory.tryHold(batchByteCount: batchByteCount, besides: heldByteCount)
    }

    func wait() async throws { try await memory.wait() }

    func refusal() -> any Error { memory.refusal() }

    func rest() async throws {
        guard memory.isEnlarged else { return }
        try await writer?.flush()
        memory.rest()
    }

    func share(entry index: UInt64, of table: String, byteCount: Int) async throws -> any Sendable {
        try await entries.reserve(
            byteCount, for: SharedEntries.Key(table: table, index: index),
            from: memory.reservation.memory)
    }

    func makeLease() -> MemoryLease { memory.reservation.memory.makeLease { $0.allowsReadAhead } }
}

/// The large commits that subscribers are being sent. They all read the same rows, so only the first one reserves them.
final class SharedEntries: Sendable {
    struct Key: Hashable, Sendable {
        let table: String
        let index: UInt64
    }

    private struct Reference: Sendable {
        weak var reservation: MemoryReservation?
    }

    /// A wait has several parts, because another subscriber may reserve the commit meanwhile.
    private static let attemptCountMax: Int = 5

    private let references: NIOLockedValueBox<[Key: Reference]> = NIOLockedValueBox([:])

    func reserve(_ byteCount: Int, for key: Key, from memory: CallerMemory) async throws
        -> MemoryReservation
    {
        let byteCount = min(byteCount, ReadMemory.changeByteCountMax(in: memory.account))
        var attemptCount = 0
        while true {
            if let known = references.withLockedValue({ $0[key]?.reservation }) { return known }
            attemptCount += 1
            do throws(FlightError) {
                let own = try await memory.wait(
                    toReserve: byteCount, for: .subscriber,
                    patience: MemoryAccount.patience / Self.attemptCountMax)
                return share(own, for: key)
            } catch {
                guard error.reason == .overloaded, attemptCount < Self.attemptCountMax else {
                    throw error
                }
            }
        }
    }

    private func share(_ own: MemoryReservation, for key: Key) -> MemoryReservation {
        references.withLockedValue { references in
            if let known = references[key]?.reservation { return known }
            references = references.filter { $0.value.reservation != nil }
            references[key] = Reference(reservation: own)
            return own
        }
    }
}

extension CallerMemory {
    /// A lease for subscribers. It takes at most a quarter of the account, and grows large only while `mayGrow` is true.
    func makeLease(mayGrow: @escaping @Sendable (MemoryAccount) -> Bool) -> MemoryLease {
        let reservation = reservation(for: .subscriber)
        return { [account] wanted in
            let byteCount = min(wanted, account.limitByteCount / 4)
            if byteCount <= max(reservation.byteCount, 4 << 20) || mayGrow(account) {
                _ = reservation.tryResize(to: byteCount)
            }
            return reservation.byteCount
        }
    }
}
