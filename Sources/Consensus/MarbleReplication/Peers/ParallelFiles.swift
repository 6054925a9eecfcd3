/// Fetches several files at a time, so that small files do not cost a round trip each.
package enum ParallelFiles {
    /// Decides how many files are in transit together.
    package struct Window: Sendable {
        /// Each file has one part in transit, of at most this size.
        private static let partByteCountMax: UInt64 = 1 << 20
        private static let fileCountMax: Int = 32

        private let byteCountMax: UInt64
        private var fileCount: Int = 0
        private var byteCount: UInt64 = 0

        /// - Parameter partCountMax: how many full parts may share the link, which is also the number of large files.
        package init(partCountMax: Int = 4) {
            precondition(partCountMax > 0, "a window must admit any single file")
            byteCountMax = UInt64(partCountMax) * Self.partByteCountMax
        }

        /// Counts a file as in transit, unless the window has no room for it.
        package mutating func admit(_ file: RaftStateFile) -> Bool {
            let added: UInt64 = min(file.byteCount, Self.partByteCountMax)
            guard fileCount < Self.fileCountMax, byteCount + added <= byteCountMax else {
                return false
            }
            fileCount += 1
            byteCount += added
            return true
        }

        /// Ends the transit of an admitted file.
        package mutating func release(_ file: RaftStateFile) {
            fileCount -= 1
            byteCount -= min(file.byteCount, Self.partByteCountMax)
        }
    }

    /// Calls `fetch` once for each distinct file, with the file's position. The first error cancels the other calls, and is thrown
    /// when they have ended.
    package static func run(
        _ files: [RaftStateFile], window: Window = Window(),
        fetch: @escaping @Sendable (RaftStateFile, _ position: Int) async throws -> Void
    ) async throws {
        try await withThrowingTaskGroup(of: RaftStateFile.self) { tasks in
            var window: Window = window
            var names: Set<String> = []
            for (position, file) in files.enumerated() where names.insert(file.name).inserted {
                while !window.admit(file), let fetched = try await tasks.next() {
                    window.release(fetched)
                }
                try Task.checkCancellation()
                tasks.addTask {
                    try await fetch(file, position)
                    return file
                }
            }
            while try await tasks.next() != nil {}
        }
    }
}
