internal import MarbleDB

/// Reads a subscriber's changes from the log, within the allowance of its read.
///
/// The size of an entry, or of a batch in parts, is known only once it has been read. A node's subscribers therefore read in turns, so
/// that at most one of them has an entry that it hasn't reserved. A reader that can't reserve it discards it, waits, and reads it again.
struct LoggedChangeReader {
    private enum Outcome {
        case read(ChangeWindow?)
        case lacking(byteCount: Int)
    }

    private var changes: LoggedChanges
    private var log: InlinedLog
    private let memory: ChangeMemory
    private let node: NodeContext

    init(_ changes: LoggedChanges, memory: ChangeMemory, on node: NodeContext) {
        (self.changes, self.memory, self.node) = (changes, memory, node)
        log = InlinedLog(from: changes.nextIndex, through: changes.end, on: node)
    }

    /// The next changes, which stay reserved until the next call; nil once the log determines no more.
    mutating func next() async throws -> ChangeWindow? {
        let before = changes
        let usualByteCount = InlinedLog.byteCountMax + before.stagedByteCount
        var byteCount = usualByteCount
        while true {
            try await memory.reserve(byteCount: byteCount)
            switch try await read(reserved: byteCount) {
            case .read(let window): return window
            case .lacking(let wanted):
                self = LoggedChangeReader(before, memory: memory, on: node)
                // Readers that kept their reservations would wait for each other.
                try await memory.reserve(byteCount: usualByteCount)
                byteCount = wanted
            }
        }
    }

    private mutating func read(reserved reservedByteCount: Int) async throws -> Outcome {
        let turns = node.logReadTurns
        try await turns.takeUnlessCancelled()
        defer {
            log.discardLargeReadAhead()
            turns.end()
        }
        var last: ChangeWindow?
        repeat {
            try Task.checkCancellation()
            guard !changes.isStopped, let entries = try await log.next(countMax: .max),
                let window = changes.window(of: entries)
            else { break }
            // The rest of a batch in parts is unknown, so the next attempt doubles what it has found.
            guard memory.tryHold(max(window.byteCount + changes.stagedByteCount, reservedByteCount))
            else { return .lacking(byteCount: window.byteCount + 2 * changes.stagedByteCount) }
            last = window
        } while last?.isEmpty == true && changes.stagedByteCount > 0
        return .read(last)
    }
}
