import MarbleRaft
import MarbleReplication
import Synchronization

/// How far the log is applied, and the lock that lets readers see the tables between two entries.
final class ApplyProgress: Sendable {
    private let lock = Mutex(())
    private let applied = Atomic<UInt64>(0)
    /// Odd while an entry is applied in several steps.
    private let epoch = Atomic<UInt64>(0)
    private let unknown = Mutex<RaftError?>(nil)

    /// Set at the first entry that this version doesn't understand. Nothing is applied from then on.
    var unknownEntry: RaftError? { unknown.withLock { $0 } }

    func stop(at error: RaftError) { unknown.withLock { $0 = error } }

    var lastApplied: RaftIndex { applied.load(ordering: .acquiring) }

    func advance(to index: RaftIndex) { applied.store(index, ordering: .releasing) }

    /// Runs `body` while no other thread applies entries.
    func betweenEntries<Value: Sendable, Failure>(_ body: () throws(Failure) -> Value)
        throws(Failure) -> Value
    {
        try lock.withLock { (_) throws(Failure) in try body() }
    }

    /// The same without waiting; nil if the lock is held.
    func ifIdle<Value: Sendable>(_ body: () -> Value) -> Value? {
        lock.withLockIfAvailable { _ in body() }
    }

    /// Called before and after an entry that changes tables in several steps.
    func toggleSteps() { epoch.add(1, ordering: .sequentiallyConsistent) }

    /// Reads one table without the lock, and again with it if `body` may have seen only some steps of an entry.
    func readAtomically<Value: Sendable, Failure>(_ body: () throws(Failure) -> Value)
        throws(Failure) -> Value
    {
        let before: UInt64 = epoch.load(ordering: .sequentiallyConsistent)
        let value: Value = try body()
        let isWhole: Bool =
            before.isMultiple(of: 2) && epoch.load(ordering: .sequentiallyConsistent) == before
        return isWhole ? value : try betweenEntries(body)
    }
}
