/// The reservations for the messages of one call of a server. It is used on the call's event loop.
///
/// A message is paid for when its length is known. On delivery, the payment moves to `delivered`, which lasts until the end of
/// the call unless the receiver changes it.
final class InboundMemory {
    /// So much input of a call needs no reservation, which keeps the account out of the path of small requests.
    static let freeByteCount: Int = 32 << 10

    let delivered: MemoryReservation
    /// Nil unless the call is a `do_put`.
    let upload: UploadReservation?
    private(set) var isWaiting: Bool = false
    private let arriving: MemoryReservation
    private let costMax: Int
    private var isPaid: Bool = false

    /// - Parameter isOfPeer: whether another node has accepted the request, which is then never too large.
    init(_ memory: CallerMemory, isUpload: Bool, isOfPeer: Bool) {
        let purpose: MemoryPurpose = isUpload || isOfPeer ? .upload : .statement
        arriving = memory.reservation(for: purpose)
        delivered = memory.reservation(for: purpose)
        upload = isUpload ? UploadReservation(delivered, arriving: arriving) : nil
        costMax = isOfPeer ? memory.account.requestByteCountMax : .max
    }

    /// How much input may arrive without a payment.
    var freeCredit: Int { upload?.isOverdrawn == true ? 0 : Self.freeByteCount }

    /// Reserves the undelivered messages, if that is possible now.
    func pay(for byteCount: Int) -> Bool {
        guard !isWaiting, arriving.resizeInTurn(to: price(of: byteCount)) else { return false }
        isPaid = true
        return true
    }

    /// Waits until the messages are reserved. `completion` runs on any thread, and must lead to `waitEnded`.
    ///
    /// - Parameter usedByteCount: what is in memory meanwhile. The room of a failed decompression is returned.
    func wait(
        for byteCount: Int, usedByteCount: Int,
        completion: @escaping @Sendable (FlightError?) -> Void
    ) {
        isWaiting = true
        arriving.shrink(by: max(0, arriving.byteCount - usedByteCount))
        arriving.wait(
            toHold: price(of: byteCount),
            patience: arriving.purpose == .upload
                ? UploadReservation.patience : MemoryAccount.patience,
            completion: completion)
    }

    func waitEnded() { (isWaiting, isPaid) = (false, true) }

    /// - Parameter byteCount: the size of the message that is still arriving.
    func handOver(keeping byteCount: Int) {
        guard isPaid, !isWaiting else { return }
        isPaid = byteCount > Self.freeByteCount
        arriving.transfer(keeping: isPaid ? cost(of: byteCount) : 0, to: delivered)
        upload?.noteGrowth()
    }

    /// Gives up the undelivered messages, and any wait for them.
    func abandon() { arriving.release() }

    private func cost(of byteCount: Int) -> Int {
        min(upload == nil ? byteCount : UploadReservation.cost(of: byteCount), costMax)
    }

    /// A stream that holds too much must not continue in the headroom of small requests.
    private func price(of byteCount: Int) -> Int {
        max(cost(of: byteCount), freeCredit == 0 ? MemoryLedger.smallByteCountMax + 1 : 0)
    }
}
