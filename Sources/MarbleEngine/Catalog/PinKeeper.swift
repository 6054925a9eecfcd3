internal import MarbleDB
internal import MarbleRaft
internal import Synchronization

/// What only the leader knows about pins: their owners, and which endpoints of a flight have been read. After a change of leader,
/// these pins expire instead of being released.
final class PinKeeper: Sendable {
    private let pipeline: CommitPipeline
    private let owners = Mutex<[RaftIndex: String]>([:])

    /// How long a flight's pin outlives its last read, so that a client can retry a stream that broke near its end.
    private static let flightGracePeriod = Duration.seconds(3)

    private var database: Database { pipeline.node.database }

    init(_ pipeline: CommitPipeline) { self.pipeline = pipeline }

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
