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
/// advance, so it is converted under a limit, which doubles until the batch fits.
package final class StreamMemory: Sendable {
    private struct State {
        var bufferedByteCount: Int = 0
        var roomByteCount: Int = 0
        /// The room that the stream has last asked for, which the next batch probably needs too.
        var wantedByteCount: Int = 0
        var isRefused: Bool = false
        /// The sizes of decompressed dictionaries, by ID.
        var dictionaries: [Int64: Int] = [:]
        var dictionaryByteCount: Int = 0

        var heldByteCount: Int { bufferedByteCount + dictionaryByteCount }
    }

    /// A batch may exceed twice its message's size by so much without further memory.
    private static let freeByteCount: Int = 256 << 10

    private let reservation: any WriteReservation
    private let state: Mutex<State> = Mutex(State())

    package init(_ reservation: any WriteReservation) { self.reservation = reservation }

    /// Returns false if the stream holds more than the account allows.
    ///
    /// - Parameter keepsRoom: whether messages have yet to be converted.
    @discardableResult
    package func hold(_ byteCount: Int, keepsRoom: Bool) -> Bool {
        state.withLock { state in
            state.bufferedByteCount = byteCount
            if !keepsRoom { state.roomByteCount = 0 }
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
            2 * messageByteCount + Self.freeByteCount, state.withLock { $0.roomByteCount })
        while true {
            do throws(DatabaseError) {
                return try convert(min(limit, byteCountMax))
            } catch {
                guard error.code == .resourceExhausted, limit < byteCountMax else { throw error }
            }
            limit = try enlargeRoom(beyond: limit, upTo: byteCountMax)
        }
    }

    private func enlargeRoom(beyond limit: Int, upTo byteCountMax: Int) throws(DatabaseError) -> Int
    {
        let roomMax: Int = min(reservation.batchByteCountMax, byteCountMax)
        guard limit < roomMax else {
            throw DatabaseError(
                .resourceExhausted,
                "the batch exceeds \(byteText(roomMax)) once it is decompressed and has all columns; send smaller batches, or raise memory_budget_bytes",
                reason: .outOfMemory)
        }
        let room: Int? = state.withLock { state in
            state.wantedByteCount = min(max(2 * limit, state.wantedByteCount), roomMax)
            state.isRefused = !reservation.reserve(state.heldByteCount + state.wantedByteCount)
            if state.isRefused { return nil }
            state.roomByteCount = state.wantedByteCount
            return state.roomByteCount
        }
        guard let room else {
            throw DatabaseError(
                .resourceExhausted,
                "the node has no memory to convert the batch now, because other requests are using it; try again later",
                reason: .overloaded)
        }
        return room
    }
}
