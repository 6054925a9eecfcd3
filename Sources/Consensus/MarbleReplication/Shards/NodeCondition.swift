package import MarbleRaft
package import NIOCore

/// What a running node knows to be wrong with itself.
package struct NodeCondition: Sendable, Equatable {
    /// Why a node makes no progress, and for how long.
    package struct Stall: Sendable, Equatable {
        package enum Cause: UInt64, Sendable {
            /// A cause that only a later version knows.
            case other = 1
            /// A read, write or sync doesn't return.
            case hungDisk
            /// Syncs return, but take far longer than those of the other nodes.
            case slowDisk
            case fullDisk
            /// Committed entries can't be read or applied.
            case notApplying
            /// Writes of table files or snapshots keep failing, although there is room.
            case unwritableDisk

            /// A clause for messages about the node.
            package var summary: String {
                switch self {
                case .other: "it makes no progress"
                case .hungDisk: "its disk doesn't respond"
                case .slowDisk: "its disk is too slow"
                case .fullDisk: "its disk is full"
                case .notApplying: "it can't apply committed entries"
                case .unwritableDisk: "it can't write table files or snapshots"
                }
            }
        }

        package var cause: Cause
        package var duration: Duration

        package init(_ cause: Cause, for duration: Duration = .zero) {
            (self.cause, self.duration) = (cause, duration)
        }
    }

    package var stall: Stall?
    /// The members that the node can't reach directly, in ascending order.
    package var unreachablePeers: [RaftNodeID] = []
    /// The files that are known to be damaged and aren't repaired yet.
    package var damagedFileCount: Int = 0
    /// Whether the node has lost durable state, and doesn't vote until it has rejoined.
    package var isRegainingVote: Bool = false
    /// How long ago the last complete scrub ended; nil if there was none.
    package var scrubAge: Duration?
    /// The longest recent wait for the disk, for comparison with other nodes.
    package var diskWait: Duration = .zero

    package init() {}

    // MARK: Bytes

    /// The fields are counted, so that a later version can append some.
    package func write(to buffer: inout ByteBuffer) {
        let fields: [UInt64] = [
            stall?.cause.rawValue ?? 0, stall?.duration.wireMilliseconds ?? 0,
            UInt64(clamping: damagedFileCount), isRegainingVote ? 1 : 0,
            scrubAge.map { $0.wireMilliseconds + 1 } ?? 0, diskWait.wireMilliseconds,
        ]
        for list in [fields, unreachablePeers] { buffer.writeVarints([UInt64(list.count)] + list) }
    }

    /// Nil if the bytes are malformed.
    package init?(reading buffer: inout ByteBuffer) {
        guard let count = buffer.readVarints(1)?.first, count >= 6,
            let fields = buffer.readVarints(count), let peerCount = buffer.readVarints(1)?.first,
            let peers = buffer.readVarints(peerCount)
        else { return nil }
        if fields[0] != 0 {
            stall = Stall(
                Stall.Cause(rawValue: fields[0]) ?? .other,
                for: Duration(wireMilliseconds: fields[1]))
        }
        (damagedFileCount, isRegainingVote) = (Int(Int32(clamping: fields[2])), fields[3] == 1)
        scrubAge = fields[4] == 0 ? nil : Duration(wireMilliseconds: fields[4] - 1)
        (diskWait, unreachablePeers) = (Duration(wireMilliseconds: fields[5]), peers)
    }
}

extension Duration {
    var wireMilliseconds: UInt64 { UInt64(max(self / .milliseconds(1), 0)) }

    /// Limited to 35 years, so that no arithmetic on it overflows.
    init(wireMilliseconds: UInt64) { self = .milliseconds(min(wireMilliseconds, 1 << 40)) }
}
