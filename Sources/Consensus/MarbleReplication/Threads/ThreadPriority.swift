internal import Foundation

/// How a thread competes for busy cores.
package enum ThreadPriority: Sendable {
    case normal
    /// For bulk work that requests usually don't wait for. It gets a third of a normal thread's time, so it never starves.
    case background

    /// Applies to the calling thread, for the rest of its life. If the system refuses, only latency suffers.
    func adopt() {
        #if os(Linux)
            guard self == .background else { return }
            // On Linux, both settings belong to a thread (sched(7)). With SCHED_BATCH, it preempts nothing when it wakes.
            let batchPolicy: Int32 = 3
            var parameters = sched_param()
            if sched_getscheduler(0) == SCHED_OTHER {
                _ = sched_setscheduler(0, batchPolicy, &parameters)
            }
            _ = nice(5)
        #endif
    }
}
