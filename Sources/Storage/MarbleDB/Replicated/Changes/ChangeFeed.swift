package import MarbleRaft
import MarbleStore
import Synchronization

/// The newest changes of all tables, and who waits for more of them.
///
/// `apply` notes them as they take effect, and publishes whole entries.
final class ChangeFeed: Sendable {
    struct Subscriber {
        /// The ID that writes name the table by.
        var tableID: UInt64
        /// How far it is: it doesn't need what changed up to here any more.
        var index: RaftIndex
        /// For a keyed subscriber: the entry up to which it has compared all builds.
        var comparedIndex: RaftIndex?
        var isSink: Bool = false
        var end: ChangeFeedError?
        let signal: AsyncStream<Void>.Continuation
    }

    /// The positions of another node's subscribers, which fetch rows from this node.
    private struct Hold {
        /// By table ID, the entry after which changes are needed.
        var indexes: [UInt64: RaftIndex]
        var expiration: ContinuousClock.Instant
    }

    private struct State {
        /// By the IDs that writes name the tables by. Tables that haven't changed since `begin` may be missing.
        var histories: [UInt64: ChangeHistory] = [:]
        /// Changes are known from here on.
        var begin: RaftIndex = 0
        /// The last entry whose changes are all here.
        var end: RaftIndex = 0
        var byteCount = 0
        /// About how much memory all changes together may take that no subscriber waits for.
        var byteCountMax: Int
        /// Nothing is forgotten before there is so much.
        var shrinksAt: Int
        var subscribers: [UInt64: Subscriber] = [:]
        /// The keys of `subscribers`, ascending. They are woken in this order, so that a simulation replays.
        var order: [UInt64] = []
        var nextSubscriberID: UInt64 = 0
        var holds: [RaftNodeID: Hold] = [:]
        /// Tables with changes that their subscribers haven't heard of.
        var unannounced: Set<UInt64> = []
        /// It is signaled once, when a change of one of its tables is published.
        var alarm: (tableIDs: Set<UInt64>, signal: AsyncStream<Void>.Continuation)?
        var effective = EffectiveEntries(after: 0)
        /// The last entry that replaced lost shards, and so removed unknown rows.
        var lastLoss: RaftIndex = 0
        /// The last such entry that named any shard.
        var lastRecovery: RaftIndex = 0
        var replaced: FormerViewRows = FormerViewRows()
        /// Grants the memory beyond `byteCountMax`, which only lagging subscribers need.
        var lease: MemoryLease = { $0 }
        var leasedByteCount: Int = 0
        /// The clock of `RemovalTimes`.
        var wallClock: (@Sendable () -> CommitTime)?
        /// Any table may have lost rows until this time; nil without a clock.
        var unknownUntil: CommitTime?

        mutating func noteTime(of operation: TableChange.Operation, in tableID: UInt64) {
            guard let wallClock else { return }
            histories[tableID]?.removalTimes.note(operation, at: wallClock)
        }

        mutating func noteUnknownRemovals() {
            guard let now = wallClock?() else { return }
            unknownUntil = max(unknownUntil ?? now, now)
        }

        var commitByteCountMax: Int { max(min(byteCountMax, 1 << 40) * 2, 128 << 20) }

        /// Adjusts the lease to the changes, and returns by how much they exceed it.
        @discardableResult
        mutating func renewLease() -> Int {
            let excess = max(byteCount - byteCountMax, 0)
            let wanted = min(excess, min(byteCountMax, 1 << 40) * (ChangeFeed.unreadFactor - 1))
            if wanted != leasedByteCount { leasedByteCount = lease(wanted) }
            return excess - leasedByteCount
        }

        /// The entry up to which a table's changes go, although they are needed, if the history exceeds its lease by so much.
        func lastExpendable(of tableID: UInt64, excess: Int) -> RaftIndex? {
            guard excess > 0, let index = histories[tableID]?.indexBeforeLast else { return nil }
            // The last entries of many tables could add up without a limit.
            return excess > commitByteCountMax ? max(index, end) : index
        }

        func hasKeyedSubscriber(of tableID: UInt64) -> Bool {
            subscribers.values.contains { $0.tableID == tableID && $0.comparedIndex != nil }
        }

        mutating func shrinkReplacedRows() {
            let positions = subscribers.values.compactMap { own in
                own.comparedIndex.map { (tableID: own.tableID, index: $0) }
            }
            replaced.shrink(to: byteCountMax / 2, subscribers: positions)
        }
    }

    /// Changes with so many former columns of a table are kept.
    private static let formerCountMax = 16

    /// What subscribers haven't taken yet may have so many times the memory of other changes.
    private static let unreadFactor = 4

    /// Changes are discarded in about this many steps per turnover of the budget.
    private static let stepCount: Int = 64

    private let state: Mutex<State>
    private let now: @Sendable () -> ContinuousClock.Instant

    /// - Parameter byteCountMax: about how much memory all changes together may take that no subscriber waits for.
    init(
        byteCountMax: Int,
        now: @escaping @Sendable () -> ContinuousClock.Instant = { ContinuousClock.now }
    ) {
        self.now = now
        state = Mutex(State(byteCountMax: byteCountMax, shrinksAt: byteCountMax))
    }

    /// Changes how much memory the changes may take, from the next one on.
    func setLimit(byteCount: Int) {
        state.withLock { ($0.byteCountMax, $0.shrinksAt) = (byteCount, byteCount) }
    }

    func setLease(_ lease: @escaping MemoryLease) {
        state.withLock { state in
            state.lease = lease
            state.leasedByteCount = 0
        }
    }

    /// Nil until the node has set its clock.
    var wallTime: CommitTime? { state.withLock { $0.wallClock }?() }

    func setWallClock(_ clock: @escaping @Sendable () -> CommitTime) {
        state.withLock { state in
            state.wallClock = clock
            state.noteUnknownRemovals()
        }
    }

    /// Discards the changes that subscribers have stopped waiting for, even if nothing is written. Call it regularly.
    func trim() {
        state.withLock { state in
            if state.byteCount > state.byteCountMax { shrink(&state) }
            if state.leasedByteCount > 0 { state.renewLease() }
        }
    }

    // MARK: Applying

    /// - Parameter isVoid: the write has changed no rows.
    func add(_ change: TableChange, to tableID: UInt64, isVoid: Bool = false) {
        guard !isVoid else { return addVoid(change, to: tableID) }
        add(record: ChangeHistory.Record(change), from: change.index, to: tableID)
        if change.operation == .expire {
            state.withLock { $0.histories[tableID]?.lastExpiry = change.index }
        }
    }

    /// A transaction that read a row before it expired conflicts with a later delete of it.
    private func addVoid(_ change: TableChange, to tableID: UInt64) {
        state.withLock { state in
            guard change.operation == .delete, state.histories[tableID]?.lastExpiry ?? 0 > 0 else {
                return
            }
            state.histories[tableID]?.append(ChangeHistory.Record(change, isVoid: true))
            state.byteCount += change.byteCount
            if state.byteCount > state.shrinksAt { shrink(&state) }
        }
    }

    func add(_ changes: JoinedChanges, to tableID: UInt64) {
        add(record: ChangeHistory.Record(changes), from: changes.entries[0].index, to: tableID)
    }

    private func add(record change: ChangeHistory.Record, from first: RaftIndex, to tableID: UInt64)
    {
        state.withLock { state in
            state.effective.add(first...change.index)
            let clock = state.wallClock
            state.histories[tableID, default: ChangeHistory(after: state.begin)].append(
                change, timedBy: clock)
            state.byteCount += change.byteCount
            if !state.subscribers.isEmpty || state.alarm?.tableIDs.contains(tableID) == true {
                state.unannounced.insert(tableID)
            }
            if state.byteCount > state.shrinksAt { shrink(&state) }
        }
    }

    /// The table with the most loses its oldest changes, so that one which is written all the time doesn't drive out what
    /// others have. The steps are small, because freeing delays commits. Its subscribers may still take what they haven't yet, as long as that isn't too much; the last entry in
    /// any case, or nobody could follow a table that is written in large batches.
    private func shrink(_ state: inout State) {
        // Its ID alone: were its changes held here too, removing some would copy them all.
        let largest = state.histories.max {
            ($0.value.byteCount, $0.key) < ($1.value.byteCount, $1.key)
        }?.key
        guard let largest, let before = state.histories[largest]?.byteCount else { return }
        var lastRemovable = RaftIndex.max
        let needed = state.subscribers.values.lazy.filter { $0.tableID == largest }
            .map(\.index).min()
        if let needed {
            let excess = state.renewLease()
            lastRemovable = state.lastExpendable(of: largest, excess: excess) ?? needed
        }
        state.holds = state.holds.filter { $0.value.expiration > now() }
        let held = state.holds.values.compactMap { $0.indexes[largest] }.min()
        let step: Int = state.byteCountMax / Self.stepCount
        state.histories[largest]?.shrink(
            to: max(before / 2, before - (state.byteCount - state.byteCountMax) - step),
            keepingAfter: min(lastRemovable, held ?? .max))
        if held != nil, case let excess = state.renewLease(),
            let expendable = state.lastExpendable(of: largest, excess: excess)
        {
            // A hold trails its subscribers. Discarding more could remove what one that keeps up is about to fetch.
            state.histories[largest]?.shrink(to: before - excess, keepingAfter: expendable)
        }
        state.byteCount -= before - (state.histories[largest]?.byteCount ?? 0)
        if state.leasedByteCount > 0 { state.renewLease() }
        // Looking again at each change would take long where there are many tables.
        state.shrinksAt = max(state.byteCountMax, state.byteCount + step)
    }

    /// The size up to which the changes of a commit in parts are kept. Reading them from their files delays other writes.
    var commitByteCountMax: Int {
        state.withLock { $0.commitByteCountMax }
    }

    /// Records an entry whose changes of a table aren't kept. Its subscribers fail instead of missing them.
    func skip(_ index: RaftIndex, of tableID: UInt64, removesRows: Bool) {
        state.withLock { state in
            state.effective.add(index...index)
            state.byteCount -= state.histories[tableID]?.byteCount ?? 0
            state.histories[tableID, default: ChangeHistory(after: state.begin)].skip(index)
            if removesRows { state.histories[tableID]?.lastRemoval = index }
            state.noteTime(of: removesRows ? .delete : .upsert, in: tableID)
            state.unannounced.insert(tableID)
        }
    }

    /// Records what the log lacks of the rows that a merge of whole rows writes.
    func noteMerge(at index: RaftIndex, isVerbatim effect: MergeResolver.Effect) {
        state.withLock { $0.effective.addMerge(at: index, effect) }
    }

    /// The rows of a table have other ranks from now on.
    func noteReordering(of tableID: UInt64, at index: RaftIndex) {
        state.withLock { state in
            state.histories[tableID, default: ChangeHistory(after: state.begin)].lastRemoval = index
        }
    }

    func note(_ expiry: RowExpiry, of tableID: UInt64, at index: RaftIndex) {
        state.withLock { state in
            state.histories[tableID, default: ChangeHistory(after: state.begin)].cutoffs.add(
                expiry, at: index)
        }
    }

    func cutoffs(of tableID: UInt64) -> ExpiryCutoffs {
        state.withLock { $0.histories[tableID]?.cutoffs ?? ExpiryCutoffs(after: $0.begin) }
    }

    func noteLoss(at index: RaftIndex) {
        state.withLock { state in
            state.lastLoss = index
            state.noteUnknownRemovals()
        }
    }

    /// Records that lost shards were replaced. The subscribers of partitioned tables can't continue across this entry.
    func noteRecovery(at index: RaftIndex) {
        state.withLock { state in
            state.lastRecovery = index
            for id in state.order { state.subscribers[id]?.signal.yield() }
        }
    }

    /// The index of the last `noteRecovery`; 0 if there was none since the node's last start from a snapshot.
    var lastRecovery: RaftIndex { state.withLock { $0.lastRecovery } }

    /// An entry after which only expiries have removed rows of a table.
    func lastRemoval(from tableID: UInt64) -> RaftIndex {
        state.withLock { max($0.histories[tableID]?.lastRemoval ?? $0.begin, $0.lastLoss) }
    }

    /// Upper bounds for the writes that this node has applied to a table; nil without a clock.
    func removalTimes(of tableID: UInt64) -> RemovalTimes? {
        state.withLock { state in
            guard let unknown = state.unknownUntil else { return nil }
            let own: RemovalTimes = state.histories[tableID]?.removalTimes ?? RemovalTimes()
            return RemovalTimes(
                removal: max(own.removal, unknown), upsert: max(own.upsert, unknown),
                expiry: max(own.expiry, unknown))
        }
    }

    /// Whether all changes of a table after an entry are kept.
    func reachesBack(to index: RaftIndex, of tableID: UInt64) -> Bool {
        state.withLock { $0.histories[tableID]?.reachesBack(to: index) ?? (index >= $0.begin) }
    }

    /// Shows the changes of all entries up to this one.
    func publish(through index: RaftIndex) {
        state.withLock { state in
            state.end = index
            for id in state.replaced.endWaits(at: now()) where !state.hasKeyedSubscriber(of: id) {
                state.replaced.remove(id)
            }
            guard !state.unannounced.isEmpty else { return }
            for id in state.order {
                guard let subscriber = state.subscribers[id] else { continue }
                if state.unannounced.contains(subscriber.tableID) { subscriber.signal.yield() }
            }
            if state.alarm?.tableIDs.isDisjoint(with: state.unannounced) == false {
                state.alarm.take()?.signal.yield()
            }
            state.unannounced.removeAll(keepingCapacity: true)
        }
    }

    /// A table begins, with the entry at `index`.
    ///
    /// - Parameter isNew: whether it has no rows yet.
    func begin(_ tableID: UInt64, at index: RaftIndex, isNew: Bool) {
        state.withLock { state in
            state.histories[tableID] = ChangeHistory(after: index, isWhole: isNew)
            state.noteTime(of: .truncate, in: tableID)
            if !isNew { state.effective.breaks[tableID] = index }
        }
    }

    /// A table is emptied, and writes name it by another ID from now on.
    ///
    /// - Parameter rows: all rows of a materialized view, for its keyed subscribers.
    func truncate(_ tableID: UInt64, to newID: UInt64, at index: RaftIndex, rows: TableCapture?) {
        state.withLock { state in
            let history = state.histories.removeValue(forKey: tableID)
            state.effective.breaks[newID] = index
            state.histories[newID] = history ?? ChangeHistory(after: state.begin)
            for id in state.subscribers.keys where state.subscribers[id]?.tableID == tableID {
                state.subscribers[id]?.tableID = newID
            }
            for node in state.holds.keys {
                let index = state.holds[node]?.indexes.removeValue(forKey: tableID)
                state.holds[node]?.indexes[newID] = index
            }
            state.replaced.truncate(
                tableID, to: newID, at: index, rows: rows,
                hasSubscriber: state.hasKeyedSubscriber(of: newID))
            if rows != nil { state.shrinkReplacedRows() }
        }
        let overhead = 256
        add(
            TableChange(index: index, operation: .truncate, batches: [], byteCount: overhead),
            to: newID)
    }

    /// A table gets other columns with the entry at `index`, and writes name it by another ID from now on. Subscribers get
    /// what was written before it.
    func redefine(_ table: Table, to newID: UInt64, at index: RaftIndex) {
        let tableID: UInt64 = table.writeID
        let columns = JournalColumns(table.schema, primaryKey: table.primaryKey)
        state.withLock { state in
            var old = state.histories[tableID] ?? ChangeHistory(after: state.begin)
            var new = ChangeHistory(after: index)
            new.predecessors = old.predecessors + [tableID]
            old.former = ChangeHistory.Former(columns: columns, end: index)
            old.predecessors = []
            state.effective.breaks[tableID] = nil
            state.histories[tableID] = old
            if new.predecessors.count > Self.formerCountMax {
                let forgotten = new.predecessors.removeFirst()
                let begin = state.histories[new.predecessors[0]]?.begin ?? index
                Self.end(&state, [forgotten], .forgotten(after: 0, begin: begin))
            }
            state.histories[newID] = new
            state.noteTime(of: .former, in: newID)
            state.unannounced.insert(tableID)
        }
    }

    /// By what ID the changes after an entry are known, and with which columns; nil if it is the table's own one.
    func former(
        of tableID: UInt64, after index: RaftIndex
    ) -> (id: UInt64, columns: JournalColumns)? {
        state.withLock { state in
            for id in state.histories[tableID]?.predecessors ?? [] {
                guard let former = state.histories[id]?.former, index < former.end else { continue }
                return (id, former.columns)
            }
            return nil
        }
    }

    /// A table is dropped or replaced, or has another name from now on.
    func end(_ tableID: UInt64, _ error: ChangeFeedError) {
        state.withLock { state in
            let predecessors = state.histories[tableID]?.predecessors ?? []
            Self.end(&state, predecessors + [tableID], error)
        }
    }

    private static func end(
        _ state: inout State, _ tableIDs: [UInt64], _ error: ChangeFeedError
    ) {
        for id in tableIDs {
            state.byteCount -= state.histories.removeValue(forKey: id)?.byteCount ?? 0
            state.effective.breaks[id] = nil
            state.replaced.remove(id)
        }
        end(&state, error) { tableIDs.contains($0.tableID) }
    }

    /// The state is another one from now on: nothing is known of how it came about.
    ///
    /// - Parameter effective: what is known of the entries up to `index`.
    func restart(at index: RaftIndex, effective: EffectiveEntries?) {
        state.withLock { state in
            state.effective = effective ?? EffectiveEntries(after: index)
            state.histories = [:]
            state.noteUnknownRemovals()
            state.replaced = FormerViewRows()
            state.byteCount = 0
            state.unannounced = []
            (state.begin, state.end) = (index, index)
            Self.end(
                &state,
                .interrupted("this node's state was replaced by a snapshot from another node")
            ) { _ in true }
        }
    }

    func endKeyedSubscriptions(of tableID: UInt64, _ error: ChangeFeedError) {
        state.withLock { state in
            Self.end(&state, error) {
                $0.tableID == tableID && ($0.comparedIndex != nil || $0.isSink)
            }
        }
    }

    /// Ends all subscriptions.
    func endAll(_ error: ChangeFeedError) {
        state.withLock { Self.end(&$0, error) { _ in true } }
    }

    private static func end(
        _ state: inout State, _ error: ChangeFeedError, where isMeant: (Subscriber) -> Bool
    ) {
        for (id, subscriber) in state.subscribers.sorted(by: { $0.key < $1.key })
        where subscriber.end == nil && isMeant(subscriber) {
            state.subscribers[id]?.end = error
            subscriber.signal.yield()
        }
    }

    /// All changes of a table after an entry, including those of an entry that is being applied; nil if some are no longer kept.
    ///
    /// - Parameter snapshot: if rows have expired since this index, the deletes that found no rows are included.
    func changes(of tableID: UInt64, after index: RaftIndex, readAt snapshot: RaftIndex = .max)
        -> [TableChange]?
    {
        state.withLock { state in
            let history = state.histories[tableID] ?? ChangeHistory(after: state.begin)
            let includesVoid: Bool = history.lastExpiry > snapshot
            guard history.reachesBack(to: index), !includesVoid || index >= history.voidBegin
            else { return nil }
            return history.changes(
                after: index, through: .max, byteCountMax: .max, includesVoid: includesVoid
            ).changes
        }
    }

    /// The history has all changes of a table after this entry.
    func historyBegin(of tableID: UInt64) -> RaftIndex {
        state.withLock { state in
            state.histories[tableID].map { max($0.begin, $0.voidBegin) } ?? state.begin
        }
    }

    // MARK: Serving other nodes

    /// The changes in a range of entries, for the entries whose changes are all retained; nil if the ID has no history.
    func retainedChanges(
        of tableID: UInt64, in entries: ClosedRange<RaftIndex>
    ) -> [TableChange]? {
        state.withLock { state in
            guard let history = state.histories[tableID] else { return nil }
            return history.changes(
                after: max(max(entries.lowerBound, 1) - 1, history.begin),
                through: min(entries.upperBound, state.end), byteCountMax: .max
            ).changes
        }
    }

    /// Retains changes for the subscribers of another node, in place of that node's previous hold.
    ///
    /// - Parameter indexes: by table ID, the entry after which changes are needed.
    func hold(
        _ indexes: [UInt64: RaftIndex], for node: RaftNodeID,
        until expiration: ContinuousClock.Instant
    ) {
        state.withLock { $0.holds[node] = Hold(indexes: indexes, expiration: expiration) }
    }

    // MARK: Subscribing

    /// - Returns: the subscriber's ID, and the entry after which its changes begin.
    func subscribe(
        to tableID: UInt64, after index: RaftIndex?, signal: AsyncStream<Void>.Continuation
    ) -> (id: UInt64, index: RaftIndex) {
        state.withLock { state in
            state.nextSubscriberID += 1
            let id = state.nextSubscriberID
            let start = index ?? state.end
            state.subscribers[id] = Subscriber(tableID: tableID, index: start, signal: signal)
            state.order.append(id)
            return (id, start)
        }
    }

    /// A sink needs no changes in memory, and relies on a view's key as a keyed subscriber does.
    func markAsSink(_ id: UInt64) {
        state.withLock { state in
            state.subscribers[id]?.isSink = true
            state.subscribers[id]?.index = .max
        }
    }

    /// Replaces the alarm, which unlike a subscriber retains no changes.
    func setAlarm(for tableIDs: Set<UInt64>, signal: AsyncStream<Void>.Continuation) {
        state.withLock { $0.alarm = tableIDs.isEmpty ? nil : (tableIDs, signal) }
    }

    func unsubscribe(_ id: UInt64) {
        let subscriber = state.withLock { state in
            state.order.removeAll { $0 == id }
            let removed = state.subscribers.removeValue(forKey: id)
            if let removed, removed.comparedIndex != nil {
                state.replaced.noteDeparture(from: removed.tableID, at: now())
                state.shrinkReplacedRows()
            }
            return removed
        }
        subscriber?.signal.finish()
    }

    /// Keeps the rows that the next build of a subscriber's view replaces, and releases those of earlier builds.
    func retainReplacedRows(for id: UInt64, after index: RaftIndex) {
        state.withLock { state in
            guard let subscriber = state.subscribers[id] else { return }
            state.subscribers[id]?.comparedIndex = index
            let held = subscriber.comparedIndex.flatMap {
                state.replaced.nextIndex(of: subscriber.tableID, after: $0)
            }
            if let held, held <= index { state.shrinkReplacedRows() }
        }
    }

    /// The rows that a subscriber's view had before the build at an entry, if they are kept.
    func replacedRows(for id: UInt64, before index: RaftIndex) -> TableCapture? {
        state.withLock { state in
            state.subscribers[id].flatMap { state.replaced.rows(of: $0.tableID, before: index) }
        }
    }

    var subscriberCount: Int { state.withLock { $0.subscribers.count } }

    var effectiveEntries: EffectiveEntries { state.withLock { $0.effective } }

    /// The ID that writes name a subscriber's table by; nil if its subscription has ended.
    func tableID(of id: UInt64) -> UInt64? {
        state.withLock { $0.subscribers[id].flatMap { $0.end == nil ? $0.tableID : nil } }
    }

    /// The last entry whose changes have all been recorded.
    var publishedIndex: RaftIndex { state.withLock { $0.end } }

    /// Notes that a subscriber reads the changes up to an entry from the table's journal. Throws if its subscription has ended.
    func skip(_ id: UInt64, through index: RaftIndex) throws(ChangeFeedError) {
        let end: ChangeFeedError? = state.withLock { state in
            state.subscribers[id]?.index = index
            return state.subscribers[id]?.end
        }
        switch end {
        case nil, .forgotten: return
        case let end?: throw end
        }
    }

    /// The entry that has changed the columns of a subscriber's table, if one has. Throws if its subscription has ended.
    func columnChange(for id: UInt64) throws(ChangeFeedError) -> RaftIndex? {
        let (end, change): (ChangeFeedError?, RaftIndex?) = state.withLock { state in
            let subscriber: Subscriber? = state.subscribers[id]
            return (
                subscriber?.end, subscriber.flatMap { state.histories[$0.tableID]?.former?.end }
            )
        }
        if let end { throw end }
        return change
    }

    /// A subscriber's changes after an entry and at most up to `limit`, and the entry up to which these are all.
    func changes(
        for id: UInt64, after index: RaftIndex, through limit: RaftIndex = .max, byteCountMax: Int
    ) throws(ChangeFeedError) -> (changes: [TableChange], through: RaftIndex) {
        try state.withLock { (state) throws(ChangeFeedError) in
            guard let subscriber = state.subscribers[id] else { throw ChangeFeedError.ended }
            if let end = subscriber.end { throw end }
            // Whoever subscribes has waited until all that was acknowledged is here.
            guard index <= state.end else {
                throw ChangeFeedError.unknown(after: index, end: state.end)
            }
            state.subscribers[id]?.index = index
            let history =
                state.histories[subscriber.tableID] ?? ChangeHistory(after: state.begin)
            guard history.reachesBack(to: index) else {
                throw ChangeFeedError.forgotten(after: index, begin: history.begin)
            }
            var end = min(state.end, limit)
            if let former = history.former, former.end <= end {
                end = former.end - 1
                if index >= end { throw ChangeFeedError.columnsChanged(former.end) }
            }
            let (changes, isAll) = history.changes(
                after: index, through: end, byteCountMax: byteCountMax)
            let last = isAll ? end : changes.last?.index ?? index
            return (changes, max(index, last))
        }
    }
}

/// Why a subscription to a table's changes can't go on.
package enum ChangeFeedError: Error, Equatable {
    /// The log ends before the entry: it is another one than that which the entry was in.
    case unknown(after: RaftIndex, end: RaftIndex)
    /// Changes after an entry aren't all kept any more; they are from `begin` on.
    case forgotten(after: RaftIndex, begin: RaftIndex)
    /// The table's journal has only the changes after an entry.
    case expired(begin: RaftIndex)
    /// The table no longer has the journal that the subscription needs.
    case journalRemoved
    /// The table has another name since an entry.
    case renamed(RaftIndex)
    /// The table has other columns since an entry: a new subscription goes on with them after it.
    case columnsChanged(RaftIndex)
    /// The table was dropped.
    case dropped
    /// Another table has taken its place at an entry: a copy that `ALTER TABLE` made, or a replacement.
    case replaced(RaftIndex)
    /// An entry has replaced lost shards, which can have removed rows of the table and their changes.
    case shardsRecovered(RaftIndex)
    /// Nothing is wrong with the table; another node, or this one, can go on.
    case interrupted(String)

    static let ended = ChangeFeedError.interrupted("the subscription has ended")
}
