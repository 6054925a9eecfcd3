import Foundation

/// The part of Linux that kills a process when memory is exhausted.
enum OutOfMemoryKiller {
    /// Makes the kernel choose the largest of the processes that have called this, and spare the node.
    static func preferThisProcess() {
        #if os(Linux)
            try? FileHandle(forWritingAtPath: "/proc/self/oom_score_adj")?.write(
                contentsOf: Data("1000".utf8))
        #endif
    }
}
