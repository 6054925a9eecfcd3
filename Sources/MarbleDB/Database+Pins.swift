package import MarbleRaft
import MarbleReplication
import MarbleStore
package import NIOCore
import Synchronization

/// The tables as they were at one entry, for those who read them by its index.
struct DatabasePin: Sendable {
    var term: RaftTerm
    var catalog: Catalog
    /// By the tables' IDs.
    var captures: [UInt64: TableCapture]
    /// What had changed in each table since it was last sealed.
    var changes: [UInt64: UnsealedChanges]
    var sessions: SessionTable
    var end: ContinuousClock.Instant
}

/// Pins: states that every replica keeps for a while. They share files and memory with the tables, so that a pin itself
/// costs little; what is overwritten or dropped goes when the last pin of it ends.
///
/// A pin isn't part of the state that snapshots have: after a restart a node has only those that the log behind its
/// snapshot makes anew.
extension Database {
    /// How many states may be kept at a time.
    package static let pinCountMax = 100
    /// How long a state may be kept.
    package static let pinDurationMax = Duration.seconds(24 * 60 * 60)

    /// A proposal that has every replica keep the state that it is applied to; its log index names that state.
    ///
    /// - Parameter index: of a state that is kept already, and is to be kept longer.
    /// - Throws: `resourceExhausted` if too many are kept, `notFound` if the one at `index` isn't,
    ///   `invalidArgument` for a duration that can't be.
    package func pinCommand(
        for duration: Duration, extending index: RaftIndex? = nil
    ) throws(DatabaseError) -> ByteBuffer {
        try checkPins()
        guard duration > .zero, duration <= Self.pinDurationMax else {
            throw DatabaseError(
                .invalidArgument,
                "a state can be kept for 1 to \(Int(Self.pinDurationMax / .seconds(1))) seconds")
        }
        let isKnown = index.map { index in pins.withLock { $0[index] != nil } }
        if isKnown == false, let index { throw Self.notPinned(index) }
        guard isKnown == true || pins.withLock({ $0.count }) < Self.pinCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                "\(Self.pinCountMax) states are kept already; unpin one, or wait for one to end")
        }
        return CommandEncoder.pin(PinCommand(index: index, duration: duration))
    }

    /// A proposal that ends a pin. If there is none, nothing happens.
    package func unpinCommand(index: RaftIndex) throws(DatabaseError) -> ByteBuffer {
        try checkPins()
        return CommandEncoder.unpin(index)
    }

    /// A proposal that merges a table's files into one run without overwritten and deleted rows.
    package func compactTableCommand(name: String) throws(DatabaseError) -> ByteBuffer {
        try checkPins()
        let table = try find(name)
        return !table.isKeyed && membersHave(.commands6)
            ? CommandEncoder.compactUnkeyedTable(id: table.writeID)
            : CommandEncoder.compactTable(id: table.writeID)
    }

    private func checkPins() throws(DatabaseError) {
        guard membersHave(.commands3) else {
            throw DatabaseError(
                .failedPrecondition, "this needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
    }

    func pin(_ command: PinCommand, _ entry: RaftEntry) -> AppliedOutcome {
        let end = ContinuousClock.now + min(command.duration, Self.pinDurationMax)
        if let index = command.index {
            // Another program may need it for longer.
            pins.withLock { pins in
                if let known = pins[index]?.end { pins[index]?.end = max(known, end) }
            }
        } else {
            let catalog = catalog.withLock { $0 }
            let tables = catalog.sortedByID
            let pin = DatabasePin(
                term: entry.term, catalog: catalog,
                captures: Dictionary(
                    uniqueKeysWithValues: tables.map { ($0.id, $0.store.capture()) }),
                changes: Dictionary(uniqueKeysWithValues: tables.map { ($0.id, $0.store.changes) }),
                sessions: sessions.withLock { $0 }, end: end)
            pins.withLock { $0[entry.index] = pin }
        }
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
    }

    func unpin(_ index: RaftIndex, _ entry: RaftEntry) -> AppliedOutcome {
        _ = pins.withLock { $0.removeValue(forKey: index) }
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
    }

    /// Lets go of the states whose time is over. True if there were any.
    @discardableResult
    func releasePins() -> Bool {
        let ended = pins.withLock { pins -> [DatabasePin] in
            if pins.isEmpty { return [] }
            let now = ContinuousClock.now
            let ended = pins.filter { $0.value.end <= now }
            for index in ended.keys { pins[index] = nil }
            return Array(ended.values)
        }
        // What they held is freed outside of the lock.
        let hasEnded = !ended.isEmpty
        _ = consume ended
        return hasEnded
    }

    /// The state at an index that is pinned.
    func pinned(_ index: RaftIndex) throws(DatabaseError) -> DatabasePin {
        guard let pin = pins.withLock({ $0[index] }) else { throw Self.notPinned(index) }
        return pin
    }

    private static func notPinned(_ index: RaftIndex) -> DatabaseError {
        DatabaseError(
            .notFound,
            "this node doesn't keep the state at index \(index): its time is over, or the node was started since; ask "
                + "another node, or pin a new one", reason: .pinNotFound)
    }
}
