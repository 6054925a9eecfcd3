internal import MarbleRaft
internal import NIOCore
internal import Synchronization

/// Collects a group's proposals from any thread, in order, until its event loop takes them.
///
/// A round of replication costs about as much as dozens of small entries. Small proposals therefore wait while an earlier round is
/// uncommitted, and then share the next one. A lone client never waits, because its previous entry is committed.
final class ProposalQueue: Sendable {
    /// Consecutive commands of one owner.
    struct Proposal: Sendable {
        var payloads: [ByteBuffer]
        var owner: any RaftProposalOwner
        var firstToken: UInt64
        var sequence: RaftProposalSequence?
        var haveLinks: Bool
    }

    private enum Phase {
        case empty
        /// The loop has been asked to call `take`.
        case announced
        case delayed(until: RaftInstant)
    }

    private struct State {
        var proposals: [Proposal] = []
        var byteCount: Int = 0
        var phase = Phase.empty
        var delayMax: Duration = ProposalQueue.delayMax
    }

    /// With a slow disk, rounds overlap after this delay.
    static let delayMax: Duration = .milliseconds(5)
    /// Where a round mostly waits for the network, overlapping rounds are faster, and cost little.
    static let distantDelayMax: Duration = .microseconds(250)
    private static let distantRoundTripMin: Duration = .microseconds(750)
    /// Proposals of this size are worth a round of their own.
    static let delayedByteCountMax: Int = 256 << 10

    private let state = Mutex(State())

    /// Adapts the delay to the measured round trips to the peers.
    func setRoundTrips(_ roundTrips: [Duration]) {
        // The nearer half completes a majority.
        let toQuorum: Duration? = roundTrips.sorted().prefix((roundTrips.count + 1) / 2).last
        let isDistant: Bool = toQuorum ?? .zero >= Self.distantRoundTripMin
        state.withLock { $0.delayMax = isDistant ? Self.distantDelayMax : Self.delayMax }
    }

    /// Returns whether the caller must have the loop call `take`.
    func append(_ proposal: Proposal) -> Bool {
        let byteCount: Int = proposal.payloads.reduce(0) { $0 + $1.readableBytes }
        return state.withLock { state in
            state.proposals.append(proposal)
            state.byteCount += byteCount
            switch state.phase {
            case .announced: return false
            case .delayed where state.byteCount < Self.delayedByteCountMax: return false
            case .empty, .delayed:
                state.phase = .announced
                return true
            }
        }
    }

    /// Moves the proposals into an empty array, unless they should wait for others.
    ///
    /// - Returns: when to call again at the latest, if they wait. Also call again when the round has been committed.
    func take(into taken: inout [Proposal], isRoundOpen: Bool, now: RaftInstant) -> RaftInstant? {
        state.withLock { state in
            var deadline: RaftInstant = now.advanced(by: state.delayMax)
            switch state.phase {
            case .empty: return nil
            case .announced: break
            case .delayed(let until): deadline = until
            }
            if isRoundOpen, state.byteCount < Self.delayedByteCountMax, now < deadline {
                state.phase = .delayed(until: deadline)
                return deadline
            }
            swap(&taken, &state.proposals)
            (state.byteCount, state.phase) = (0, .empty)
            return nil
        }
    }
}
