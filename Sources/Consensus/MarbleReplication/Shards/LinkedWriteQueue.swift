internal import DequeModule
package import MarbleRaft
package import NIOCore

/// The commit protocol of one stream of writes to shards, as the node that the client has called runs it.
///
/// A write is first *parked*: its pieces are appended to shards, where they have no effect. It is then *committed* by a root entry
/// that links to them. Pieces are parked concurrently. Commits keep the stream's order: one request is outstanding at a time, and
/// it carries all writes that are ready.
///
/// The queue decides what is sent; its owner sends it and reports the results.
package struct LinkedWriteQueue: Sendable {
    /// A command for the root, with the payloads that it needs from shards.
    package struct Write: Sendable {
        package var command: ByteBuffer
        package var pieces: [(shard: Int, payload: ByteBuffer)]

        package init(command: ByteBuffer, pieces: [(shard: Int, payload: ByteBuffer)]) {
            self.command = command
            self.pieces = pieces
        }

        package var byteCount: Int {
            pieces.reduce(command.readableBytes) { $0 + $1.payload.readableBytes }
        }
    }

    /// One attempt to park a piece.
    package struct Parcel: Sendable {
        package let shard: Int
        package let payload: ByteBuffer
        fileprivate let write: UInt64
        fileprivate let piece: Int
        fileprivate let round: UInt64
    }

    private struct Pending {
        let write: Write
        var links: [RaftLink?]
        var unparkedCount: Int
        /// The number of the first write that was handed out together with this one.
        var flight: UInt64 = 0

        /// The piece that travels in the root's entry instead of being parked.
        var inlined: ByteBuffer? { links.isEmpty ? write.pieces.first?.payload : nil }

        init(_ write: Write, isInlined: Bool = false) {
            self.write = write
            links = isInlined && write.pieces.count == 1 ? [] : write.pieces.map { _ in nil }
            unparkedCount = links.count
        }
    }

    private var pending: Deque<Pending> = []
    /// The number of the first pending write; writes are numbered from 0.
    private var firstNumber: UInt64 = 0
    /// The number of the first write whose pieces haven't been handed out in this round.
    private var unsentNumber: UInt64 = 0
    /// Increases when everything has to be parked again. Results of earlier rounds are ignored.
    private var round: UInt64 = 0
    /// The root's term in this round; nil before the round's first parcel.
    private var rootTerm: RaftTerm?
    /// Pieces of this round that are yet to be sent, or to be sent again.
    private var waitingParcels: Deque<Parcel> = []
    /// The size of the parcels whose result is outstanding, of any round.
    private var parkingByteCount = 0
    /// How many writes the outstanding commit request has.
    private var committingCount = 0

    /// The size of the writes that haven't been answered.
    package private(set) var byteCount = 0

    /// Half of the smallest message limit that a node may have.
    private static let commitByteCountMax = 32 << 10
    /// Lets other writes and heartbeats pass between the pieces of a large batch.
    private static let parkingByteCountMax = 8 << 20

    package init() {}

    /// How many writes haven't been answered.
    package var count: Int { pending.count }

    /// Whether a commit request is outstanding.
    package var isCommitting: Bool { committingCount > 0 }

    /// - Parameter isInlined: a write with one piece carries it in its entry. If a leader refuses that, the piece is parked.
    package mutating func append(_ write: Write, isInlined: Bool = false) {
        pending.append(Pending(write, isInlined: isInlined))
        byteCount += write.byteCount
    }

    /// Returns the pieces to send to their shards' leaders now. Each needs one call of `parked` or `parkingFailed`.
    ///
    /// - Parameter term: the root's term, in which this node knows the leader.
    package mutating func takeParcels(rootTerm term: RaftTerm) -> [Parcel] {
        if rootTerm != term {
            // The outstanding request decides first whether its writes are needed again.
            guard !isCommitting else { return [] }
            beginRound()
            rootTerm = term
        }
        let flight: UInt64 = unsentNumber
        while unsentNumber < firstNumber + UInt64(pending.count) {
            pending[Int(unsentNumber - firstNumber)].flight = flight
            let next: Pending = pending[Int(unsentNumber - firstNumber)]
            for (position, piece) in zip(next.links.indices, next.write.pieces) {
                waitingParcels.append(
                    Parcel(
                        shard: piece.shard, payload: piece.payload, write: unsentNumber,
                        piece: position, round: round))
            }
            unsentNumber += 1
        }
        var parcels: [Parcel] = []
        while parkingByteCount < Self.parkingByteCountMax, let parcel = waitingParcels.popFirst() {
            parkingByteCount += parcel.payload.readableBytes
            parcels.append(parcel)
        }
        return parcels
    }

    /// For each shard, the earliest piece that is parked and not yet committed. A slow stream asks the root's leader to hold these.
    package var earliestLinks: [RaftLink] {
        var earliest: [Int: RaftLink] = [:]
        for case let link? in pending.lazy.flatMap(\.links)
        where link.index < earliest[link.shard]?.index ?? .max {
            earliest[link.shard] = link
        }
        return earliest.values.sorted { $0.shard < $1.shard }
    }

    /// A piece is committed in its shard.
    package mutating func parked(_ parcel: Parcel, at link: RaftLink) {
        parkingByteCount -= parcel.payload.readableBytes
        guard parcel.round == round else { return }
        let position = Int(parcel.write - firstNumber)
        pending[position].links[parcel.piece] = link
        pending[position].unparkedCount -= 1
    }

    /// A piece may or may not be in its shard. It is sent again; a copy that nothing links to has no effect.
    package mutating func parkingFailed(_ parcel: Parcel) {
        parkingByteCount -= parcel.payload.readableBytes
        if parcel.round == round { waitingParcels.prepend(parcel) }
    }

    /// Returns the entries to propose to the root now, in order and in one call; empty if there are none.
    ///
    /// - Parameter keepsFlights: writes that were handed out together wait for each other, and so share a request.
    package mutating func takeCommits(keepsFlights: Bool = false) -> [ByteBuffer] {
        guard !isCommitting, let rootTerm else { return [] }
        var count: Int = Int(unsentNumber - firstNumber)
        if keepsFlights, let slow = (0..<count).first(where: { pending[$0].unparkedCount > 0 }) {
            count = Int(max(pending[slow].flight, firstNumber) - firstNumber)
        }
        var payloads: [ByteBuffer] = []
        var byteCount = 0
        for write in pending.prefix(count) {
            guard write.unparkedCount == 0, byteCount < Self.commitByteCountMax else { break }
            let links = RaftLinks(rootTerm: rootTerm, links: write.links.compactMap { $0 })
            payloads.append(links.appended(to: write.write.command, inlining: write.inlined))
            byteCount += payloads[payloads.count - 1].readableBytes
        }
        committingCount = payloads.count
        return payloads
    }

    /// Ends the outstanding request. Call it only if the writes after the applied ones certainly had no effect, or are not to be
    /// sent again.
    ///
    /// - Parameter parksAgain: false if the request didn't reach a leader, so that the links of those writes may still be valid.
    package mutating func commitEnded(appliedCount: Int, parksAgain: Bool = true) {
        precondition(appliedCount <= committingCount, "more writes were applied than proposed")
        for _ in 0..<appliedCount { byteCount -= pending.removeFirst().write.byteCount }
        firstNumber += UInt64(appliedCount)
        if parksAgain, appliedCount < committingCount { beginRound() }
        committingCount = 0
    }

    /// Replaces each write, and parks all of them again. No commit request may be outstanding.
    package mutating func rewrite(_ transform: (Write) throws -> Write) rethrows {
        precondition(!isCommitting, "the outstanding request links to the present pieces")
        let writes = try pending.map { try transform($0.write) }
        beginRound()
        pending = Deque(writes.map { Pending($0) })
        byteCount = writes.reduce(0) { $0 + $1.byteCount }
    }

    private mutating func beginRound() {
        round += 1
        rootTerm = nil
        waitingParcels = []
        for position in 0..<Int(unsentNumber - firstNumber) {
            pending[position] = Pending(pending[position].write)
        }
        unsentNumber = firstNumber
    }
}
