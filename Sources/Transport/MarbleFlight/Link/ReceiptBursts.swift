import NIOCore

/// Detects that the limit holds a connection back because a process waits for the CPU.
///
/// Such a connection delivers one limit per turn of the process, however fast the link is, so a limit that
/// follows the measured rate falls to its minimum. Its receipts arrive together after a silence, whereas a
/// slow link spaces them. If they confirm everything in flight, the link was idle and can carry more.
struct ReceiptBursts {
    /// Receipts within this time of the first one are a burst. It bounds the queue that a sender adds if
    /// the silence was the queue of other connections.
    private static let duration = TimeAmount.milliseconds(10)

    /// What was in flight when the latest silence ended.
    private var flight: (byteCount: Int, receiptsLeft: Int, deadline: NIODeadline)?
    /// The flight that a burst confirmed, in the current round and in the previous ones.
    private var rounds = SIMD4<Int>.zero

    /// The limit that lets the flights grow. It is 0 unless bursts recur.
    var byteCountNeeded: Int {
        let roundCount = rounds.indices.count { rounds[$0] > 0 }
        return roundCount > 2 ? rounds.max() + rounds.max() / 2 : 0
    }

    /// Call this before `receiptCame` for the first receipt after a silence.
    mutating func silenceEnded(markCount: Int, byteCount: Int, at now: NIODeadline) {
        flight = markCount > 1 ? (byteCount, markCount, now + Self.duration) : nil
    }

    mutating func receiptCame(at now: NIODeadline) {
        guard let (byteCount, receiptsLeft, deadline) = flight.take(), now <= deadline else {
            return
        }
        if receiptsLeft > 1 {
            flight = (byteCount, receiptsLeft - 1, deadline)
        } else {
            rounds[0] = max(rounds[0], byteCount)
        }
    }

    mutating func roundEnded() {
        rounds = SIMD4(0, rounds[0], rounds[1], rounds[2])
    }
}
