/// Measures the files that have left their tables, and still occupy the disk because something reads them.
///
/// A scan keeps a file mapped even after its name is deleted, so a listing of the directory doesn't show them.
package struct RetiredFiles: Sendable {
    package struct Usage: Sendable, Equatable {
        /// Held by pinned snapshots.
        package var pinnedByteCount: Int = 0
        /// Held by scans, statements and transactions.
        package var readByteCount: Int = 0
        /// For how long the oldest of the latter has been held.
        package var readAge: Duration = .zero

        package init() {}
    }

    private struct Known: Sendable {
        /// What all batches of the file share.
        weak var mapping: (any AnyObject & Sendable)?
        var byteCount: Int
        /// When a table, a snapshot or a pin last had the file.
        var neededAt: Duration
    }

    private var known: [String: Known] = [:]
    /// While the tables have all known files: the version of their lists of files, and the last time that it was seen.
    private var settled: (version: Int, uptime: Duration)?

    package init() {}

    /// Whether no file can be retired, because none was at the last measurement and the tables have the same files.
    package mutating func isSettled(at version: Int, uptime: Duration) -> Bool {
        guard settled?.version == version else { return false }
        settled?.uptime = uptime
        return true
    }

    /// To be called regularly. A file that comes and goes between two calls isn't seen.
    ///
    /// - Parameters:
    ///   - named: the files of the node's snapshots.
    ///   - version: changes with the tables' lists of files.
    package mutating func measure(
        tables: [TableCapture], pinned: [TableCapture], named: Set<String>, uptime: Duration,
        version: Int = 0
    ) -> Usage {
        if let seen = settled.take()?.uptime {
            for name in Array(known.keys) { known[name]?.neededAt = seen }
        }
        func files(_ captures: [TableCapture]) -> [TableFile] {
            captures.flatMap(\.runs).flatMap(\.parts).flatMap { $0.files ?? [] }
        }
        let (current, pinned) = (files(tables), files(pinned))
        for file in current + pinned {
            known[file.name] = Known(
                mapping: file.chunks.first?.stored?.file, byteCount: file.byteCount,
                neededAt: uptime)
        }
        known = known.filter { $0.value.mapping != nil }
        let (currentNames, pinnedNames) = (Set(current.map(\.name)), Set(pinned.map(\.name)))
        var usage = Usage()
        for (name, file) in known where !currentNames.contains(name) {
            if pinnedNames.contains(name) {
                usage.pinnedByteCount += file.byteCount
            } else if named.contains(name) {
                known[name]?.neededAt = uptime
            } else {
                usage.readByteCount += file.byteCount
                usage.readAge = max(usage.readAge, uptime - file.neededAt)
            }
        }
        if known.keys.allSatisfy(currentNames.contains) { settled = (version, uptime) }
        return usage
    }
}
