internal import MarbleRaft
internal import NIOCore

/// Wakes its owner on an event loop no later than a deadline that changes with almost every message.
///
/// Cancelling a timer costs more than letting it fire early, so timers stay armed until they fire. A new one is armed only for a
/// deadline before all of them.
final class DeadlineTimer: NIOScheduledCallbackHandler, @unchecked Sendable {
    // Sendable because the loop holds it; everything is touched on the loop only.

    private let eventLoop: any EventLoop
    private var fire: (() -> Void)?
    /// The earliest one is last.
    private var armed: [(deadline: RaftInstant, callback: NIOScheduledCallback)] = []

    /// - Parameter fire: may be called before the deadline, and must then call `wake(by:)` again.
    init(eventLoop: any EventLoop, fire: @escaping () -> Void) {
        self.eventLoop = eventLoop
        self.fire = fire
    }

    func wake(by deadline: RaftInstant) {
        guard deadline < armed.last?.deadline ?? RaftInstant(nanoseconds: .max), fire != nil,
            // This fails only when the loop has shut down.
            let callback = try? eventLoop.scheduleCallback(
                at: .uptimeNanoseconds(deadline.nanoseconds), handler: self)
        else { return }
        armed.append((deadline, callback))
    }

    func stop() {
        fire = nil
        for timer in exchange(&armed, with: []) { timer.callback.cancel() }
    }

    func handleScheduledCallback(eventLoop: some EventLoop) {
        _ = armed.popLast()
        fire?()
    }
}
