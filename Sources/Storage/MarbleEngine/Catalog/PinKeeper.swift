internal import MarbleDB
internal import MarbleRaft
internal import Synchronization

/// What only the leader knows about pins: their owners, and which endpoints of a flight have been read. After a change of leader,
/// these pins expire instead of being released.
final class PinKeeper: Sendable {
    private let pipeline: CommitPipeline
    private let owners = Mutex<[RaftIndex: String]>([:])
    /// By owner: how many of its pins are being committed.
    private let reservations: Mutex<[String: Int]> = Mutex([:])

    /// The share of the clients' pins that one owner may hold, which leaves the rest to other teams.
    private static let ownerCountMax: Int = PinRegistry.countMax * 4 / 5
    /// A new leader doesn't know who owns the earlier pins. They count toward the share of each owner that has this many.
    private static let modestCountMax: Int = 5

    /// How long a flight's pin outlives its last read, so that a client can retry a stream that broke near its end.
    private static let flightGracePeriod = Duration.seconds(3)

    private var database: Database { pipeline.node.database }

    init(_ pipeline: CommitPipeline) { self.pipeline = pipeline }

    /// Counts a client's pin against its owner's share until `endReservation`. Throws if the share is in use.
    func reserve(for owner: String) throws(EngineError) {
        let isReserved: Bool = reservations.withLock { reservations in
            let pins: [PinDescription] = database.pins.descriptions.filter { $0.purpose == .client }
            let names: [String?] = owners.withLock { owners in pins.map { owners[$0.index] } }
            let held = names.count { $0 == owner } + reservations[owner, default: 0]
            let unknown = held < Self.modestCountMax ? 0 : names.count { $0 == nil }
            guard held + unknown < Self.ownerCountMax else { return false }
            reservations[owner, default: 0] += 1
            return true
        }
        guard !isReserved else { return }
        throw EngineError(
            .resourceExhausted,
            "\(owner) has too many pinned snapshots (limit \(Self.ownerCountMax) for a caller with grants, including those without a known owner). Release one with unpin, or wait for one to expire"
        )
    }

    func endReservation(of owner: String) {
        reservations.withLock { reservations in
            let remaining: Int = reservations[owner, default: 0] - 1
            assert(remaining >= 0)
            reservations[owner] = remaining > 0 ? remaining : nil
        }
    }

    func add(_ index: RaftIndex, of owner: String) {
        let pinned = Set(database.pins.descriptions.map(\.index))
        owners.withLock { owners in
            // A later pin may have been added since `pinned` was read.
            owners = owners.filter { pinned.contains($0.key) || $0.key > index }
            owners[index] = owner
        }
    }

    /// Throws unless the pin is the owner's, or has ended.
    func check(_ index: RaftIndex, belongsTo owner: String) throws(EngineError) {
        guard owners.withLock({ $0[index] }) != owner,
            database.pins.descriptions.contains(where: { $0.index == index })
        else { return }
        throw EngineError(
            .permissionDenied,
            "the snapshot at index \(index) was pinned by another caller, or before the leader changed, and \(owner) may release only its own pins: use other credentials, or let the pin expire"
        )
    }

    /// Releases a flight's pin after its last endpoint has been read.
    func note(_ read: ScanRequest, ofFlightAt index: RaftIndex) {
        guard database.pins.noteRead(read, ofFlightAt: index) else { return }
        let runtime: any EngineRuntime = pipeline.node.runtime
        runtime.spawn { [weak self] in
            try? await runtime.sleep(for: Self.flightGracePeriod)
            guard let self, database.pins.isReleasedWhenRead(index) else { return }
            // If this fails, the pin expires.
            _ = try? await pipeline.commit(database.commands.unpinCommand(index: index))
        }
    }
}
