internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// A member of the cluster: a machine with a clock and a disk, on which processes come and go.
final class SimulatedNode {
    let id: RaftNodeID
    let clock: NodeClock
    /// Whether its core decides as a witness's. It has a state all the same, by which is checked what it was given to apply.
    let isWitness: Bool
    var disk = VirtualFileSystem()
    /// Counts processes, and the crashes between them.
    var incarnation: UInt64 = 0
    var process: NodeProcess?
    /// The first incarnation whose messages are still delivered: those of earlier ones are lost on their
    /// way.
    var incarnationHeard: UInt64 = 0
    /// Nothing happens on the node before then.
    var pausedUntil: VirtualNanoseconds = 0
    /// It was removed, has heard so, and is never started again.
    var isRetired = false
    /// It isn't started for now.
    var isHeldDown = false
    /// Whether it was ever allowed to vote.
    var hasVoted = false
    /// Its disk has lost votes or entries. The node isn't told: it has to find that out.
    var hasLostPromises = false
    /// Its disk as it was when an earlier process had ended.
    var oldCopy: VirtualFileSystem?
    /// Whether its disk is such a copy.
    var isOldCopy = false
    /// Whether it ever was, even if the node has regained its vote since.
    var wasOldCopy: Bool = false
    /// Its disk was replaced with an empty one, so its vote doesn't return.
    var wasWiped: Bool = false
    /// So many of its next processes end as soon as they have started.
    var shortRunCount = 0
    /// Its disk has lost or changed what was durable, and may do so again.
    var hasBadDisk = false
    /// Whether that explains damage.
    var hasFlippedBits = false
    /// No write of the log ends before then.
    var diskHangsUntil: VirtualNanoseconds = 0
    /// Something else has taken the disk's space.
    var isDiskFull = false
    /// How often that has happened.
    var fillingCount = 0
    /// Whether its process led when last seen.
    var isLeading = false
    /// When its process has stopped leading, until its proposals are checked.
    var deposedAt: VirtualNanoseconds?
    /// Where its last membership was when last seen.
    var membershipIndex: RaftIndex = 0
    /// Operations of the disk at which something goes wrong.
    var armedOperations: [Int] = []

    init(id: RaftNodeID, clock: NodeClock, isWitness: Bool) {
        self.isWitness = isWitness
        self.id = id
        self.clock = clock
    }

    static func endpoint(_ id: RaftNodeID) -> String { "node\(id):5001" }

    /// What its disk says of it, read from a copy, so that this is no operation of the disk.
    var identity: NodeIdentity? { Self.identity(on: disk) }

    static func identity(on disk: VirtualFileSystem) -> NodeIdentity? {
        try? NodeIdentity.read(fileSystem: disk.copy(), directory: NodeProcess.directory)
    }

    func arm(_ fault: VirtualFault, operationsFromNow count: Int) {
        let operation = disk.operationCount + count
        disk.setFault(fault, atOperation: operation)
        armedOperations.append(operation)
    }

    /// The disk is full, or an armed fault has happened since the last crash.
    var hasMetFault: Bool {
        disk.isStopped || isDiskFull || armedOperations.contains { $0 < disk.operationCount }
    }

    func disarm() {
        for operation in armedOperations { disk.setFault(nil, atOperation: operation) }
        armedOperations = []
    }
}
