package import MarbleRaft
import MarbleStore
package import NIOCore
import Synchronization

/// Orders the leader's proposals, so that a commit can be validated against every write that precedes it in the log.
///
/// Every command that changes a table passes through the gate. The gate remembers a proposal until it is settled (applied or
/// failed); after that its rows are in the change history. A commit is validated against both and proposed in one step, so a
/// commit that conflicts never reaches the log.
///
/// The gate also compares definition versions. A proposal waits while a redefinition of one of its tables is unsettled, and is
/// refused if it was prepared before one was applied. So it is applied to exactly the definitions that it was prepared for.
///
/// A reservation holds back new writes that overlap a read set, which lets a statement that has conflicted succeed on its next
/// attempt. Safety never depends on such a reservation. A verdict can instead reserve key hashes. The leader can't validate rows
/// that are on other nodes, so it commits only while that reservation still exists.
///
/// The gate has no timer and does no I/O. Its caller must ensure that all entries of earlier terms are applied before it
/// validates, and that a validated commit is accepted only in that term.
package final class WriteGate: Sendable {
    /// Consecutive commands of one proposer.
    package struct Proposal: Sendable {
        var payloads: [ByteBuffer]
        var owner: ObjectIdentifier
        var lastToken: UInt64
        var preparedAt: RaftIndex
        var keyHashes: [UInt64]?
        var propose: @Sendable ([ByteBuffer]?) -> Void

        /// - Parameters:
        ///   - owner: calls `settle` for the tokens `firstToken` and following, one for each payload. Its proposals keep their order.
        ///   - preparedAt: the index whose definitions the commands were made for; 0 if they suit any.
        ///   - keyHashes: those of the rows that the commands link to.
        ///   - propose: appends the commands to the log, after those of all earlier calls. It receives them with their commit times,
        ///     or nil if they are outdated and need no `settle`. The gate holds its lock, so it must not block or call the gate.
        package init(
            _ payloads: [ByteBuffer], owner: ObjectIdentifier, firstToken: UInt64,
            preparedAt: RaftIndex = 0, keyHashes: [UInt64]? = nil,
            propose: @escaping @Sendable ([ByteBuffer]?) -> Void
        ) {
            precondition(!payloads.isEmpty, "a proposal needs at least one command")
            self.payloads = payloads
            self.owner = owner
            lastToken = firstToken + UInt64(payloads.count - 1)
            self.preparedAt = preparedAt
            self.keyHashes = keyHashes
            self.propose = propose
        }
    }

    package typealias ReservationID = UInt64

    /// A proposal inside the gate.
    private final class Entry: Sendable {
        let proposal: Proposal
        private let decoded = Mutex<WriteFootprint?>(nil)
        private let hashed = Mutex<[UInt64]??>(nil)

        init(_ proposal: Proposal) { self.proposal = proposal }

        /// Decoded on first use, so that writes cost almost nothing while no commit is validated.
        func footprint(in database: Database) -> WriteFootprint {
            decoded.withLock { decoded in
                let footprint =
                    decoded
                    ?? WriteFootprint(proposal.payloads, in: database.catalog.current)
                decoded = footprint
                return footprint
            }
        }

        /// Nil if they are unknown.
        func keyHashes(in database: Database) -> [UInt64]? {
            if let hashes = proposal.keyHashes { return hashes }
            if let known = hashed.withLock({ $0 }) { return known }
            let hashes: [UInt64]? = footprint(in: database).keyHashes
            hashed.withLock { $0 = .some(hashes) }
            return hashes
        }

        /// Whether one of the tables that it changes meets a condition. A table that is gone is nil.
        func hasTable(in database: Database, where test: (Table?, Catalog) -> Bool) -> Bool {
            // The batches of a proposal belong to one table, so they need no decoding.
            if let id = CommandFormat.tableID(ofWrite: proposal.payloads[0]) {
                return database.catalog.withLock { test($0.byID[id], $0) }
            }
            var ids: [UInt64] = footprint(in: database).effects.compactMap(\.tableID)
            // A compaction has no footprint, but needs its table too.
            if ids.isEmpty, let id = try? CommandDecoder.decode(proposal.payloads[0]).head.tableID {
                ids = [id]
            }
            return database.catalog.withLock { catalog in
                ids.contains { test(catalog.byID[$0], catalog) }
            }
        }
    }

    private struct Unsettled {
        /// Increases in log order.
        var number: UInt64
        var entry: Entry
    }

    private struct Reservation {
        var id: ReservationID
        var reads: ReadSetValidator
        /// If it has these, `reads` has no rows.
        var keys: ReservedKeys?
        /// The writes that were held when keys were requested. They go first, because reservations of keys overlap in time, and
        /// could hold them forever.
        var earlierHeld: [Entry] = []
        /// Whether it holds back writes.
        var isActive = false
        /// The numbers of the overlapping proposals that were unsettled when it became active, and still are.
        var awaited: Set<UInt64> = []
        /// Nil once it was called.
        var granted: (@Sendable () -> Void)?

        func overlaps(_ entry: Entry, in database: Database) -> Bool {
            let footprint: WriteFootprint = entry.footprint(in: database)
            if reads.overlaps(footprint) { return true }
            guard let keys,
                footprint.effects.contains(where: { $0.tableID.map(keys.tableIDs.contains) == true }
                )
            else { return false }
            return keys.overlaps(entry.keyHashes(in: database))
        }

        /// The key hashes of another reservation's writes that can't be reserved at the same time; nil stands for all.
        func obstacles(in other: Reservation) -> [[UInt64]?] {
            guard reads.sharesTable(with: other.reads) else { return [] }
            guard let keys, let others = other.keys else { return [nil] }
            return others.hashes.filter(keys.overlaps)
        }
    }

    private struct State {
        /// In log order, which is also the order of each owner's tokens.
        var unsettled = CircularBuffer<Unsettled>()
        var lastNumber: UInt64 = 0
        /// In the order of their requests.
        var reservations: [Reservation] = []
        /// The unsettled proposals that change definitions.
        var redefinitions: [Unsettled] = []
        /// Proposals that a reservation or a redefinition holds back, in the order of their arrival.
        var held: [Entry] = []

        func unsettled(after number: UInt64) -> [Unsettled] {
            Array(unsettled.reversed().prefix { $0.number > number })
        }

        /// The callbacks of the reservations that no longer wait for anything.
        mutating func takeGrants() -> [@Sendable () -> Void] {
            reservations.indices.compactMap { position in
                guard reservations[position].isActive, reservations[position].awaited.isEmpty
                else { return nil }
                return reservations[position].granted.take()
            }
        }
    }

    private let database: Database
    private let clock: @Sendable () -> CommitTime
    private let state = Mutex(State())

    /// - Parameter clock: gives the commit time of changes that a journal records.
    package init(_ database: Database, clock: @escaping @Sendable () -> CommitTime = { .now }) {
        self.database = database
        self.clock = clock
    }

    private func propose(_ entry: Entry, _ state: inout State) {
        state.lastNumber += 1
        let unsettled = Unsettled(number: state.lastNumber, entry: entry)
        state.unsettled.append(unsettled)
        if entry.proposal.payloads.last.flatMap(CommandFormat.tableID(ofWrite:)) == nil,
            entry.footprint(in: database).effects.contains(where: \.isRedefinition)
        {
            state.redefinitions.append(unsettled)
        }
        entry.proposal.propose(
            CommitTime.stamp(entry.proposal.payloads, in: database, now: clock))
    }

    // MARK: Writes

    /// Proposes commands that depend on no read: immediately, or once nothing holds them back.
    package func submit(_ proposal: Proposal) {
        let entry = Entry(proposal)
        state.withLock { submit(entry, &$0) }
    }

    private func submit(_ entry: Entry, _ state: inout State) {
        if mustWait(entry, reservation: nil, state) {
            state.held.append(entry)
        } else if isOutdated(entry) {
            entry.proposal.propose(nil)
        } else {
            propose(entry, &state)
        }
    }

    private func submitHeld(_ state: inout State) {
        for entry in exchange(&state.held, with: []) { submit(entry, &state) }
        precondition(
            state.held.isEmpty || !state.redefinitions.isEmpty
                || state.reservations.contains(where: \.isActive),
            "a held write waits for a redefinition or a reservation")
    }

    private func mustWait(_ entry: Entry, reservation own: ReservationID?, _ state: State) -> Bool {
        // Active reservations of keys are disjoint.
        let hasKeys: Bool = state.reservations.contains {
            $0.id == own && $0.isActive && $0.keys != nil
        }
        return state.held.contains { $0.proposal.owner == entry.proposal.owner }
            || state.reservations.contains {
                $0.isActive && $0.id != own && !(hasKeys && $0.keys != nil)
                    && $0.overlaps(entry, in: database)
            }
            || state.redefinitions.contains { redefinition in
                let effects: [WriteFootprint.Effect] = redefinition.entry.footprint(in: database)
                    .effects
                return entry.proposal.preparedAt != 0
                    && entry.hasTable(in: database) { table, _ in
                        table.map { table in effects.contains { $0.redefines(table) } } ?? true
                    }
            }
    }

    /// Whether the gate would refuse a proposal, because one of its tables has been redefined since it was prepared.
    package func isOutdated(_ proposal: Proposal) -> Bool { isOutdated(Entry(proposal)) }

    private func isOutdated(_ entry: Entry) -> Bool {
        let index: RaftIndex = entry.proposal.preparedAt
        return index != 0 && database.catalog.lastRedefinition > index
            && entry.hasTable(in: database) { $1.isRedefined($0, after: index) }
    }

    /// Forgets proposals that were applied or have failed. The owner calls it before it acts on their outcomes.
    package func settle(_ tokens: ClosedRange<UInt64>, of owner: ObjectIdentifier) {
        let grants = state.withLock { state -> [@Sendable () -> Void] in
            // Proposals are applied in order, but a later one may fail while earlier ones are still in the log.
            var earlier: [Unsettled] = []
            let redefinitionCount: Int = state.redefinitions.count
            while let first = state.unsettled.popFirst() {
                let isOwn: Bool = first.entry.proposal.owner == owner
                let lastToken: UInt64 = first.entry.proposal.lastToken
                if isOwn, tokens.contains(lastToken) {
                    if redefinitionCount > 0 {
                        state.redefinitions.removeAll { $0.number == first.number }
                    }
                    for position in state.reservations.indices {
                        state.reservations[position].awaited.remove(first.number)
                    }
                } else {
                    earlier.append(first)
                }
                if isOwn, lastToken >= tokens.upperBound { break }
            }
            for kept in earlier.reversed() { state.unsettled.prepend(kept) }
            precondition(
                state.redefinitions.count <= state.unsettled.count,
                "a settled redefinition holds nothing back")
            if state.redefinitions.count < redefinitionCount {
                submitHeld(&state)
                activateReservations(&state)
            }
            precondition(
                !state.unsettled.isEmpty || state.reservations.allSatisfy(\.awaited.isEmpty),
                "a reservation waits only for unsettled proposals")
            return state.reservations.isEmpty ? [] : state.takeGrants()
        }
        for grant in grants { grant() }
    }

    // MARK: Commits

    /// Proposes a commit if no write since its snapshot overlaps its read set.
    ///
    /// - Parameter reservation: the caller's own reservation, which doesn't hold the commit back.
    /// - Returns: false if nothing was proposed, because an unsettled proposal overlaps the read set or a reservation overlaps
    ///   the commit. Reserve the read set, and call again once the reservation is granted.
    /// - Throws: a conflict if an applied write overlaps the read set; `outdatedDefinition`.
    package func commit(
        _ proposal: Proposal, reads: ReadSet, reservation: ReservationID?
    ) throws(DatabaseError) -> Bool {
        try commit([proposal], reads: [reads], reservation: reservation)
    }

    /// The same for several proposals, all or none, and read sets of different snapshots.
    ///
    /// - Parameter needsReservation: whether they depend on keys that only the reservation protects.
    package func commit(
        _ proposals: [Proposal], reads: [ReadSet], reservation: ReservationID?,
        needsReservation: Bool = false
    ) throws(DatabaseError) -> Bool {
        let validators = try reads.map { reads throws(DatabaseError) in
            (validator: try ReadSetValidator(reads, database), index: reads.index)
        }
        let entries = proposals.map(Entry.init)
        // Most of the work is done without the lock.
        let (known, knownNumber) = state.withLock { ($0.unsettled(after: 0), $0.lastNumber) }
        let checkedIndex = database.lastApplied
        for (validator, index) in validators { try validator.checkApplied(after: index) }
        guard !validators.contains(where: { overlaps(known, $0.validator) }) else { return false }
        return try state.withLock { (state) throws(DatabaseError) in
            // Nothing settles while the lock is held. So a proposal that has arrived meanwhile is either still unsettled, or
            // was applied after `checkedIndex`.
            for (validator, index) in validators {
                try validator.checkApplied(after: max(index, checkedIndex))
            }
            let arrived = state.unsettled(after: knownNumber)
            guard !validators.contains(where: { overlaps(arrived, $0.validator) }),
                !needsReservation
                    || state.reservations.contains(where: { $0.id == reservation && $0.isActive }),
                !entries.contains(where: { mustWait($0, reservation: reservation, state) })
            else { return false }
            if entries.contains(where: isOutdated) { throw .outdatedDefinition }
            for entry in entries { propose(entry, &state) }
            return true
        }
    }

    private func overlaps(_ proposals: [Unsettled], _ validator: ReadSetValidator) -> Bool {
        proposals.contains { validator.overlaps($0.entry.footprint(in: database)) }
    }

    // MARK: Reservations

    /// Requests a reservation, which lasts until `release`. Reservations that share a table are granted one at a time, in order,
    /// unless they reserve different keys.
    ///
    /// - Parameters:
    ///   - reads: includes the tables that the caller will write, so two holders never hold back each other's commit.
    ///   - keyHashes: reserves these instead of the rows of `reads`. The ID must be new.
    ///   - id: if it has an active reservation of these tables, that is replaced, and keeps its turn.
    ///   - granted: called when new overlapping writes are held back and earlier ones are settled, or on an earlier release.
    package func reserve(
        _ reads: ReadSet, keyHashes: [[UInt64]]? = nil, as id: ReservationID,
        granted: @escaping @Sendable () -> Void
    ) throws(DatabaseError) {
        var reservation: Reservation = try reservation(reads, keyHashes, id)
        reservation.granted = granted
        let grants = state.withLock { state in
            if let position = state.reservations.firstIndex(where: { $0.id == id }) {
                state.reservations[position] = reservation
                activateReservations(&state)
                // What it waits for now may depend on a write that it has held.
                if !state.reservations[position].isActive { submitHeld(&state) }
            } else {
                if keyHashes != nil {
                    reservation.earlierHeld = state.held.filter {
                        reservation.overlaps($0, in: database)
                    }
                }
                state.reservations.append(reservation)
            }
            activateReservations(&state)
            return state.takeGrants()
        }
        for grant in grants { grant() }
    }

    /// Whether a reservation holds back writes.
    package func isActive(_ id: ReservationID) -> Bool {
        state.withLock { $0.reservations.contains { $0.id == id && $0.isActive } }
    }

    /// Reserves the keys of some writes, if that needs no waiting.
    ///
    /// - Returns: the positions of the writes that would have to wait. Nothing is reserved unless there are none.
    package func tryReserve(_ reads: ReadSet, keyHashes: [[UInt64]], as id: ReservationID)
        throws(DatabaseError) -> Set<Int>
    {
        var reservation: Reservation = try reservation(reads, keyHashes, id)
        reservation.isActive = true
        func obstacles(among entries: [Entry], _ others: [Reservation]) -> [[UInt64]?] {
            entries.filter { reservation.overlaps($0, in: database) }.map {
                $0.keyHashes(in: database)
            } + others.flatMap(reservation.obstacles)
        }
        // Most of the work is done without the lock.
        let (known, knownNumber, others) = state.withLock {
            ($0.unsettled.map(\.entry), $0.lastNumber, $0.reservations)
        }
        var found: [[UInt64]?] = obstacles(among: known, others)
        state.withLock { state in
            let arrived: [Reservation] = state.reservations.filter { new in
                new.keys == nil || !others.contains { $0.id == new.id }
            }
            found += obstacles(
                among: state.unsettled(after: knownNumber).map(\.entry) + state.held, arrived)
            if found.isEmpty { state.reservations.append(reservation) }
        }
        guard !found.isEmpty else { return [] }
        guard keyHashes.count > 1, !found.contains(nil) else { return Set(keyHashes.indices) }
        let taken: KeyHashSet = KeyHashSet(found.compactMap(\.self))
        let waiting: [Int] = keyHashes.indices.filter { taken.intersects(keyHashes[$0]) }
        return waiting.isEmpty ? Set(keyHashes.indices) : Set(waiting)
    }

    private func reservation(_ reads: ReadSet, _ keyHashes: [[UInt64]]?, _ id: ReservationID)
        throws(DatabaseError) -> Reservation
    {
        Reservation(
            id: id,
            reads: try ReadSetValidator(
                keyHashes == nil ? reads : reads.withoutRows(of: reads), database),
            keys: keyHashes.map { ReservedKeys($0, of: reads, in: database.catalog.current) })
    }

    /// Ends a reservation, if it exists.
    package func release(_ id: ReservationID) { release { $0 == id } }

    /// Ends all reservations.
    package func releaseAll() { release { _ in true } }

    private func release(where isReleased: (ReservationID) -> Bool) {
        let grants = state.withLock { state -> [@Sendable () -> Void] in
            let released = state.reservations.filter { isReleased($0.id) }
            guard !released.isEmpty else { return [] }
            state.reservations.removeAll { isReleased($0.id) }
            // Held writes precede the next reservation, so that a series of reservations can't starve them.
            submitHeld(&state)
            activateReservations(&state)
            return released.compactMap(\.granted) + state.takeGrants()
        }
        for grant in grants { grant() }
    }

    private func activateReservations(_ state: inout State) {
        for position in state.reservations.indices where !state.reservations[position].isActive {
            let reservation: Reservation = state.reservations[position]

            guard
                state.reservations[..<position].allSatisfy({ reservation.obstacles(in: $0).isEmpty }
                ),
                !reservation.earlierHeld.contains(where: { earlier in
                    state.held.contains { $0 === earlier }
                })
            else { continue }
            let awaited = state.unsettled(after: 0).filter {
                reservation.overlaps($0.entry, in: database)
            }
            state.reservations[position].isActive = true
            state.reservations[position].awaited = Set(awaited.map(\.number))
        }
    }
}

extension CommandFormat {
    /// Nil for any other command.
    fileprivate static func tableID(ofWrite payload: ByteBuffer) -> UInt64? {
        let command: ByteBuffer =
            operation(of: payload) == .checked ? Verdict.command(in: payload) : payload
        guard operation(of: command)?.isWrite == true else { return nil }
        return command.getInteger(at: command.readerIndex + tableIDOffset, endianness: .little)
    }
}
