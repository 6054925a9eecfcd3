package import MarbleRaft
import MarbleReplication
import MarbleStore
import Synchronization

/// Who has pinned a snapshot. Each purpose has its own limit, so that readers can't prevent a backup.
///
/// The raw value is the layout byte of the pin command, which earlier releases ignore.
package enum PinPurpose: UInt8, Sendable {
    /// The action `pin`.
    case client = 0
    /// A flight with several endpoints.
    case flight = 1
    case backup = 2

    var countMax: Int { self == .backup ? 16 : PinRegistry.countMax }
}

/// A pinned snapshot, for the system flight `pins`.
package struct PinDescription: Sendable {
    package var index: RaftIndex
    package var purpose: PinPurpose
    package var remainingTime: Duration
}

/// Which endpoints of a flight have been read. Only the leader knows, so after an election the pin expires instead.
struct FlightProgress: Sendable {
    private var parts: [ScanPart] = []
    private var shards: ShardSet = []
    private(set) var isComplete = false

    /// - Parameter shardCount: the shards of the pinned table.
    mutating func add(_ selection: ShardSelection, shardCount: Int) {
        shards.formUnion(selection.shards(inMapOf: shardCount) ?? [])
        isComplete = shards == .all(shardCount)
    }

    /// - Parameter rowCount: the rows of the pinned table.
    mutating func add(_ part: ScanPart, rowCount: Int) {
        guard !parts.contains(part), parts.count < ScanRequest.endpointCountLimit else { return }
        parts.append(part)
        // A flight's parts are adjacent: all are read once the range begins, ends, and has no bound without a neighbor.
        var keys: (starts: Set<[UInt8]?>, ends: Set<[UInt8]?>) = ([], [])
        var readRowCount = 0
        for part in parts {
            switch part {
            case .keys(let from, let below):
                keys.starts.insert(from)
                keys.ends.insert(below)
            case .rows(let rows): readRowCount += rows.clamped(to: 0..<rowCount).count
            }
        }
        isComplete =
            keys.starts.isEmpty
            ? readRowCount >= rowCount : keys.starts.contains(nil) && keys.starts == keys.ends
    }
}

/// The tables as they were at one entry, for those who read them by its index.
struct DatabasePin: Sendable {
    var term: RaftTerm
    var catalog: Catalog
    /// Includes the unfinished writes, which the log after a backup continues.
    var state: DatabaseCapture
    /// The rows of `state`, by the tables' IDs.
    var captures: [UInt64: TableCapture]
    var end: ContinuousClock.Instant
    var purpose: PinPurpose
    /// `nil` unless the pin is released once its flight has been read.
    var progress: FlightProgress?
}

/// Pins: states that every replica keeps for a while. They share files and memory with the tables, so that a pin itself
/// costs little; what is overwritten or dropped goes when the last pin of it ends.
///
/// A pin isn't part of the state that snapshots have: after a restart a node has only those that the log behind its
/// snapshot makes anew.
package final class PinRegistry: Sendable {
    /// How many snapshots clients may pin at a time, and how many flights may.
    package static let countMax = 100
    /// How long a state may be kept.
    package static let durationMax = Duration.seconds(24 * 60 * 60)

    private let pins = Mutex<[RaftIndex: DatabasePin]>([:])
    private let now: @Sendable () -> ContinuousClock.Instant

    init(now: @escaping @Sendable () -> ContinuousClock.Instant) { self.now = now }

    /// The catalogs of all pinned snapshots.
    var catalogs: [Catalog] { pins.withLock { $0.values.map(\.catalog) } }

    /// The tables of all pinned snapshots.
    var captures: [TableCapture] { pins.withLock { $0.values.flatMap(\.captures.values) } }

    /// Throws unless a snapshot can be pinned, or the pin at `index` be extended.
    func checkPin(
        for duration: Duration, extending index: RaftIndex?, purpose: PinPurpose
    ) throws(DatabaseError) {
        guard duration > .zero, duration <= Self.durationMax else {
            throw DatabaseError(
                .invalidArgument,
                "a snapshot can be pinned for 1 to \(Int(Self.durationMax / .seconds(1))) seconds"
            )
        }
        if let index {
            try checkOwner(of: try pinned(index), at: index, purpose)
        } else {
            let count = pins.withLock { pins in
                pins.values.count { $0.purpose == purpose && $0.progress?.isComplete != true }
            }
            guard count < purpose.countMax else {
                throw DatabaseError(
                    .resourceExhausted,
                    "too many pinned snapshots (limit \(purpose.countMax)); the system flight pins lists them. Release one with \(purpose == .backup ? "unpin_backup" : "unpin"), or wait for one to expire"
                )
            }
        }
    }

    /// Throws if the pin at `index` may not be released for this purpose.
    func checkUnpin(_ index: RaftIndex, purpose: PinPurpose) throws(DatabaseError) {
        if let pin = try? pinned(index) { try checkOwner(of: pin, at: index, purpose) }
    }

    private func checkOwner(
        of pin: DatabasePin, at index: RaftIndex, _ purpose: PinPurpose
    ) throws(DatabaseError) {
        guard pin.purpose == .backup, purpose != .backup else { return }
        throw DatabaseError(
            .failedPrecondition,
            "the snapshot at index \(index) is pinned by a backup; only pin_backup and unpin_backup can change it"
        )
    }

    /// This node's pins, by index.
    package var descriptions: [PinDescription] {
        let now = now()
        return pins.withLock { pins in
            pins.map {
                PinDescription(
                    index: $0.key, purpose: $0.value.purpose,
                    remainingTime: max($0.value.end - now, .zero))
            }
        }.sorted { $0.index < $1.index }
    }

    /// Whether a pin is released once its flight has been read.
    package func isReleasedWhenRead(_ index: RaftIndex) -> Bool {
        pins.withLock { $0[index]?.progress != nil }
    }

    /// Records that an endpoint of the flight at `index` has been read. True if it was the last one.
    package func noteRead(_ request: ScanRequest, ofFlightAt index: RaftIndex) -> Bool {
        pins.withLock { pins in
            guard let pin = pins[index], pin.progress?.isComplete == false,
                let table = pin.catalog.byName[request.table], let rows = pin.captures[table.id]
            else { return false }
            if let part = request.part {
                pins[index]?.progress?.add(part, rowCount: rows.rowCount)
            } else if let selection = request.shards, let count = rows.shards?.captures.count {
                pins[index]?.progress?.add(selection, shardCount: count)
            }
            return pins[index]?.progress?.isComplete == true
        }
    }

    func pin(_ command: PinCommand, _ entry: RaftEntry, of replicated: ReplicatedState) {
        let end = now() + min(command.duration, Self.durationMax)
        if let index = command.index {
            // Another program may need it for longer.
            pins.withLock { pins in
                if let known = pins[index]?.end { pins[index]?.end = max(known, end) }
                // A client that renews an endpoint intends to read it again.
                pins[index]?.progress = nil
            }
        } else {
            let state: DatabaseCapture = replicated.current(at: entry.index)
            let pin = DatabasePin(
                term: entry.term, catalog: replicated.catalog.current, state: state,
                captures: Dictionary(
                    uniqueKeysWithValues: state.tables.map { ($0.table.id, $0.rows) }), end: end,
                purpose: command.purpose,
                progress: command.purpose == .flight ? FlightProgress() : nil)
            pins.withLock { $0[entry.index] = pin }
        }
    }

    func unpin(_ index: RaftIndex) { _ = pins.withLock { $0.removeValue(forKey: index) } }

    /// Lets go of the states whose time is over. True if there were any.
    @discardableResult
    func releaseExpired() -> Bool {
        let ended = pins.withLock { pins -> [DatabasePin] in
            if pins.isEmpty { return [] }
            let now = now()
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
        if let pin = pins.withLock({ $0[index] }) { return pin }
        throw DatabaseError(
            .notFound,
            """
            this node has no pinned snapshot at index \(index): the pin has expired, or \
            the node has restarted; use another node, or pin a new snapshot
            """, reason: .pinNotFound)
    }
}
