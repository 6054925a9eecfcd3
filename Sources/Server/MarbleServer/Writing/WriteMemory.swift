internal import MarbleDB
internal import MarbleFlight

extension UploadReservation: WriteReservation {}

extension StreamMemory {
    /// The memory in which the writes of a request expand.
    ///
    /// - Parameter heldByteCount: what the request has reserved. A retry can't help writes that don't fit beside that.
    convenience init(of caller: CallerMemory, besides heldByteCount: Int, coveredByteCount: Int) {
        let reservation: UploadReservation = UploadReservation(caller.reservation(for: .upload))
        // Rows never cost more than three times their size.
        let smallByteCountMax: Int = max(caller.account.requestByteCountMax - heldByteCount, 0) / 3
        self.init(
            reservation,
            expansionByteCountMax: max(
                reservation.batchByteCountMax - heldByteCount, smallByteCountMax),
            coveredByteCount: coveredByteCount)
    }

    convenience init(besides request: MemoryReservation) {
        self.init(of: request.memory, besides: request.byteCount, coveredByteCount: 0)
    }
}
