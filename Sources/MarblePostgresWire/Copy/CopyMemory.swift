internal import MarbleFlight

/// The reservation for the buffers of a `COPY FROM`. The statement's scope reserves the rows that are written.
struct CopyMemory {
    /// The text, the growing columns, and the batch with its omitted columns exist at the same time.
    private static let copyCount: Int = 4
    /// Up to this size of its input, a `COPY` is a small request.
    private static let smallByteCountMax: Int = 256 << 10
    /// A large `COPY` begins only while so much more is free. Otherwise many of them would leave no room for their rows.
    private static let spareByteCount: Int = 64 << 20

    private let reservation: MemoryReservation
    private var receivedByteCount: Int = 0
    /// How much input the reservation covers.
    private var coveredByteCount: Int = 4 << 10

    init(_ memory: CallerMemory) { reservation = memory.reservation(for: .upload) }

    /// Counts a message, and returns whether `reserve` must precede its decoding.
    mutating func receive(_ byteCount: Int, into decoder: CopyDecoder) -> Bool {
        receivedByteCount += byteCount
        return need(of: decoder) > coveredByteCount
    }

    mutating func reserve(for decoder: CopyDecoder) async throws {
        let need: Int = need(of: decoder)
        let beginsLarge: Bool =
            need > Self.smallByteCountMax && coveredByteCount <= Self.smallByteCountMax
        let covered: Int =
            need <= Self.smallByteCountMax
            ? min(2 * need, Self.smallByteCountMax)
            : max(need, CopyDecoder.batchByteCount) + Self.smallByteCountMax
        // It waits as a new request, so that those that have begun go first.
        if beginsLarge { reservation.release() }
        let spare: Int = beginsLarge ? Self.spareByteCount : 0
        try await reservation.wait(
            toHold: Self.copyCount * covered + spare, patience: UploadReservation.patience)
        reservation.shrink(by: spare)
        coveredByteCount = covered
    }

    func release() { reservation.release() }

    /// Nulls can make the rows much larger than their text.
    private func need(of decoder: CopyDecoder) -> Int {
        max(min(receivedByteCount, CopyDecoder.batchByteCount), decoder.byteCount)
    }
}
