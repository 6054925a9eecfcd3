internal import MarbleLog

/// Runs each preallocation on a thread of its own. They are too rare for a permanent one.
enum AllocationThread {
    static let start: Preallocation.Starter = { allocation in
        NamedThread.start("marble-allocate", priority: .background) { allocation.finish() }
    }
}
