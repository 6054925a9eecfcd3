internal import Dispatch
internal import Foundation

/// Starts threads that `top` and profilers show by name.
enum NamedThread {
    static func start(
        _ name: String, priority: ThreadPriority, _ body: @escaping @Sendable () -> Void
    ) {
        let started = DispatchSemaphore(value: 0)
        let thread = Thread {
            // On Linux, Foundation ignores a name that is set before `start()` has returned.
            started.wait()
            Thread.current.name = name
            priority.adopt()
            body()
        }
        thread.stackSize = 1 << 20
        thread.start()
        started.signal()
    }
}
