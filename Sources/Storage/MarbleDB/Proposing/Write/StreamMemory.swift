import MarbleArrow
import MarbleEnvironment
import Synchronization

/// A write stream's reservation in its node's memory account. Sizes are those of rows, without their copies.
package protocol WriteReservation: Sendable {
    /// The size of the largest batch that can be reserved.
    var batchByteCountMax: Int { get }

    /// Counts rows that are in memory already. Returns false if they exceed the account's limits.
    func hold(_ byteCount: Int) -> Bool
    /// Changes the size if that is possible now.
    func reserve(_ byteCount: Int) -> Bool
    func wait(toHold byteCount: Int) async throws
}

/// Keeps a stream's reservation equal to its buffered messages, plus the room in which one batch expands.
///
/// Decompression, dictionaries, defaults and omitted columns can make a batch far larger than its message. Its size isn't known in
/// advance, so it is converted under a limit, which doubles until the batch fits. A `TableWrite` uses the room in the same way.
package final class StreamMemory: Sendable {
    private struct State {
        var bufferedByteCount: Int = 0
        var roomByteCount: Int = 0
        /// The room that the stream has last asked for, which the next batch probably needs too.
        var wantedByteCount: Int = 0
        var isRefused: Bool = false
        /// Whether a batch needs the room for stored values until it is applied.
        var hasCopies: Bool = false
        /// How many more stored bytes the further writes of a request may copy without reserving them.
        var toleratedByteCount: Int = CopyEstimate.toleratedByteCount
        /// What the converted writes of a request have gained.
        var keptByteCount: Int = 0
        /// The sizes of decompressed dictionaries, by ID.
        var dictionaries: [Int64: Int] = [:]
        var dictionaryByteCount: Int = 0

        var heldByteCount: Int { bufferedByteCount + dictionaryByteCount + keptByteCount }
    }

    private static let freeByteCountMin: Int = 256 << 10

    private let reservation: any WriteReservation
    /// A batch may exceed twice its message's size by so much without further memory.
    private let freeByteCount: Int
    private let expansionByteCountMax: Int
    private let state: Mutex<State> = Mutex(State())

    private static let busy: DatabaseError = DatabaseError(
        .resourceExhausted,
        "the node has no memory to convert the batch now, because other requests are using it; try again later",
        reason: .overloaded)

    /// - Parameters:
    ///   - expansionByteCountMax: a lower limit than the reservation's, for a request that also holds other memory.
    ///   - coveredByteCount: the expansion that this other memory includes.
    package init(
        _ reservation: any WriteReservation, expansionByteCountMax: Int = .max,
        coveredByteCount: Int = 0
    ) {
        freeByteCount = max(coveredByteCount, Self.freeByteCountMin)
        (self.reservation, self.expansionByteCountMax) = (reservation, expansionByteCountMax)
    }

    /// Returns false if the stream holds more than the account allows.
    ///
    /// - Parameters:
    ///   - keepsRoom: whether messages have yet to be converted.
    ///   - isWriting: whether batches have yet to be applied.
    @discardableResult
    package func hold(_ byteCount: Int, keepsRoom: Bool, isWriting: Bool = false) -> Bool {
        state.withLock { state in
            state.bufferedByteCount = byteCount
            if !keepsRoom, !(isWriting && state.hasCopies) {
                (state.roomByteCount, state.hasCopies) = (0, false)
            }
            return reservation.hold(state.heldByteCount + state.roomByteCount)
        }
    }

    /// Whether a batch has failed only because its room was in use. `waitForRoom` then lets it succeed.
    package var lacksRoom: Bool { state.withLock { $0.isRefused } }

    package func waitForRoom() async throws {
        let (held, room): (Int, Int) = state.withLock { ($0.heldByteCount, $0.wantedByteCount) }
        try await reservation.wait(toHold: held + room)
        state.withLock { ($0.roomByteCount, $0.isRefused) = (room, false) }
    }

    func noteDictionary(_ header: DictionaryBatchHeader, byteCount: Int) {
        state.withLock { state in
            let before: Int = state.dictionaries[header.id] ?? 0
            let after: Int = byteCount + (header.isDelta ? before : 0)
            state.dictionaries[header.id] = after
            state.dictionaryByteCount += after - before
        }
    }

    /// Calls `convert` with growing limits, as long as it throws `resourceExhausted`.
    func expand<Value>(
        messageByteCount: Int, upTo byteCountMax: Int,
        _ convert: (_ byteCountMax: Int) throws(DatabaseError) -> Value
    ) throws(DatabaseError) -> Value {
        var limit: Int = max(
            2 * messageByteCount + freeByteCount, state.withLock { $0.roomByteCount })
        while true {
            do throws(DatabaseError) {
                return try convert(min(limit, byteCountMax))
            } catch {
                guard error.code == .resourceExhausted, limit < byteCountMax else { throw error }
            }
            limit = try enlargeRoom(toAtLeast: limit + 1, wanting: 2 * limit, upTo: byteCountMax)
        }
    }

    /// Makes room for values of a known size.
    package func requireRoom(_ byteCount: Int) throws(DatabaseError) {
        guard byteCount > freeByteCount else { return }
        let room: Int = state.withLock { $0.roomByteCount }
        guard byteCount > room else { return }
        _ = try enlargeRoom(toAtLeast: byteCount, wanting: max(byteCount, 2 * room), upTo: .max)
    }

    /// Makes room for the stored values that a batch copies when it is applied.
    func requireRoom(forCopying byteCount: Int, messageByteCount: Int) throws(DatabaseError) {
        guard byteCount > 2 * messageByteCount + freeByteCount else { return }
        try requireRoom(byteCount)
        state.withLock { $0.hasCopies = true }
    }

    var toleratedByteCount: Int { state.withLock { $0.toleratedByteCount } }

    /// Notes the stored values that a write of a request may copy beyond what it has reserved.
    func tolerate(_ byteCount: Int) {
        state.withLock { $0.toleratedByteCount = max($0.toleratedByteCount - byteCount, 0) }
    }

    /// Replaces the room by what a conversion has added to a write, because a request keeps all its writes until it commits.
    package func keep(_ byteCount: Int) throws(DatabaseError) {
        guard byteCount > 0 else { return }
        let (kept, held): (Int, Int) = state.withLock { state in
            state.keptByteCount += byteCount
            (state.roomByteCount, state.wantedByteCount) = (0, 0)
            return (state.keptByteCount, state.heldByteCount)
        }
        guard kept > freeByteCount else { return }
        let keptMax: Int = grantedByteCountMax
        guard kept <= keptMax else { throw Self.tooLarge(keptMax) }
        guard reservation.reserve(held) else { throw Self.busy }
    }

    /// Returns all memory, before a request converts its writes again.
    package func reset() {
        state.withLock { state in
            state = State()
            _ = reservation.hold(0)
        }
    }

    private var grantedByteCountMax: Int {
        min(reservation.batchByteCountMax, expansionByteCountMax)
    }

    /// Returns the size of the room.
    private func enlargeRoom(toAtLeast needed: Int, wanting wanted: Int, upTo byteCountMax: Int)
        throws(DatabaseError) -> Int
    {
        let kept: Int = state.withLock { $0.keptByteCount }
        let roomMax: Int = min(grantedByteCountMax - kept, byteCountMax)
        guard needed <= roomMax else { throw Self.tooLarge(roomMax + kept) }
        let room: Int? = state.withLock { state in
            state.wantedByteCount = min(max(wanted, state.wantedByteCount), roomMax)
            state.isRefused = !reservation.reserve(state.heldByteCount + state.wantedByteCount)
            if state.isRefused { return nil }
            state.roomByteCount = state.wantedByteCount
            return state.roomByteCount
        }
        guard let room else { throw Self.busy }
        return room
    }

    private static func tooLarge(_ byteCountMax: Int) -> DatabaseError {
        DatabaseError(
            .resourceExhausted,
            "the rows need more than \(byteText(byteCountMax)) of memory once they are decompressed and have all columns, including the stored values that they preserve or replace; send smaller batches, or raise memory_budget_bytes",
            reason: .outOfMemory)
    }
}
