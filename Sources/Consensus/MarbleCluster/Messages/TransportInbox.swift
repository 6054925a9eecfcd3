internal import DequeModule
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Messages that have come in and that nobody has taken yet. Bounded: when it is full, senders are
/// told to try again.
///
/// Readers are resumed outside the lock, because a cancellation takes this lock while it holds the task's own.
final class TransportInbox: Sendable {
    private typealias Reader = UnsafeContinuation<RaftTransportMessage?, Never>

    private struct State {
        var messages: Deque<RaftTransportMessage> = []
        var byteCount = 0
        var waiters: Deque<(id: UInt64, reader: Reader)> = []
        var nextWaiter: UInt64 = 0
        var isClosed = false
    }

    let byteCountMax: Int
    private let state = NIOLockedValueBox(State())

    init(byteCountMax: Int) { self.byteCountMax = byteCountMax }

    var isMostlyFull: Bool { state.withLockedValue { $0.byteCount > byteCountMax / 2 } }

    /// False when the inbox is full or closed.
    func put(_ message: RaftTransportMessage) -> Bool {
        put(CollectionOfOne(message.bytes), from: message.sender).count == 1
    }

    /// Accepts messages until the inbox is full, and returns their number and size.
    func put(
        _ payloads: some Sequence<ByteBuffer>, from sender: String
    ) -> (count: Int, byteCount: Int) {
        var accepted = (count: 0, byteCount: 0)
        var handovers: [(Reader, RaftTransportMessage)] = []
        state.withLockedValue { state in
            guard !state.isClosed else { return }
            for bytes in payloads {
                let message = RaftTransportMessage(sender: sender, bytes: bytes)
                if let waiter = state.waiters.popFirst() {
                    handovers.append((waiter.reader, message))
                } else {
                    let cost = MessageWire.cost(of: bytes)
                    guard state.byteCount + cost <= byteCountMax else { return }
                    state.byteCount += cost
                    state.messages.append(message)
                }
                accepted.count += 1
                accepted.byteCount += bytes.readableBytes
            }
        }
        for (reader, message) in handovers { reader.resume(returning: message) }
        return accepted
    }

    func take() -> RaftTransportMessage? {
        state.withLockedValue { Self.take(from: &$0) }
    }

    private static func take(from state: inout State) -> RaftTransportMessage? {
        guard let message = state.messages.popFirst() else { return nil }
        state.byteCount -= MessageWire.cost(of: message.bytes)
        return message
    }

    func next() async -> RaftTransportMessage? {
        if let message = take() { return message }
        let id = state.withLockedValue { state in
            state.nextWaiter += 1
            return state.nextWaiter
        }
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { (reader: Reader) in
                var message: RaftTransportMessage?
                let isWaiting = state.withLockedValue { state in
                    message = Self.take(from: &state)
                    guard message == nil, !state.isClosed, !Task.isCancelled else { return false }
                    state.waiters.append((id, reader))
                    return true
                }
                if !isWaiting { reader.resume(returning: message) }
            }
        } onCancel: {
            let waiter = state.withLockedValue { state in
                state.waiters.firstIndex { $0.id == id }.map { state.waiters.remove(at: $0) }
            }
            waiter?.reader.resume(returning: nil)
        }
    }

    func close() {
        let waiters = state.withLockedValue { state in
            state.isClosed = true
            return exchange(&state.waiters, with: [])
        }
        for waiter in waiters { waiter.reader.resume(returning: nil) }
    }
}
