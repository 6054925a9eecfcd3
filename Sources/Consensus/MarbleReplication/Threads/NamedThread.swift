internal import Dispatch
internal import Foundation

/// Starts threads that `top` and profilers show by name.
package enum NamedThread {
    private static let marker: String = "marble.named"

    /// Whether the calling thread is one of these. Unlike an event loop or a task's thread, it may block.
    package static var isCurrent: Bool { Thread.current.threadDictionary[marker] != nil }

    static func start(
        _ name: String, priority: ThreadPriority, _ body: @escaping @Sendable () -> Void
    ) {
        let started = DispatchSemaphore(value: 0)
        let thread = Thread {
            // On Linux, Foundation ignores a name that is set before `start()` has returned.
            started.wait()
            Thread.current.name = name
            Thread.current.threadDictionary[marker] = true
            priority.adopt()
            body()
        }
        thread.stackSize = 1 << 20
        thread.start()
        started.signal()
    }
}
