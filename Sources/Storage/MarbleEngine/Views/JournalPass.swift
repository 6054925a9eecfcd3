internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Reads one range of a journal once, for all views of a round that need it.
final class JournalPass: Sendable {
    /// Views with equal keys get the same rows.
    struct Key: Hashable {
        var table: String
        var start: RaftIndex
        var followsExpiry: Bool
    }

    private struct State {
        var columns: [String] = []
        var isStarted: Bool = false
        var result: Result<SourceChanges, any Error>?
        var waiters: [AsyncStream<Void>.Continuation] = []
    }

    private let state: Mutex<State> = Mutex(State())

    /// Called for each view before the first one reads.
    func include(_ columns: [String]) {
        state.withLock { state in
            precondition(!state.isStarted, "the journal is being read")
            let known = Set(state.columns)
            state.columns += columns.filter { !known.contains($0) }
        }
    }

    /// The changes with the columns of all views. Only the first caller's `read` runs.
    func changes(by read: (_ columns: [String]) async throws -> SourceChanges) async throws
        -> SourceChanges
    {
        if let columns = state.withLock({ exchange(&$0.isStarted, with: true) ? nil : $0.columns })
        {
            let result: Result<SourceChanges, any Error>
            do { result = .success(try await read(columns)) } catch { result = .failure(error) }
            state.withLock { $0.result = result }
            for waiter in state.withLock({ $0.waiters }) { waiter.finish() }
        }
        if let result = state.withLock({ $0.result }) { return try result.get() }
        let (end, waiter) = AsyncStream.makeStream(of: Void.self)
        state.withLock {
            if $0.result == nil { $0.waiters.append(waiter) } else { waiter.finish() }
        }
        for await _ in end {}
        guard let result = state.withLock({ $0.result }) else { throw CancellationError() }
        return try result.get()
    }

    /// Adds the rows of the journal, wherever its shards are.
    static func read(into changes: inout SourceChanges, on node: NodeContext) async throws {
        var search: ShardSearch = ShardSearch(node)
        for var merge in changes.merges {
            while changes.isComplete {
                try Task.checkCancellation()
                guard let missing = try await JournalReader.fill(&merge, &search) else { continue }
                guard missing.isEmpty else {
                    throw search.outage(of: missing) ?? node.directory.unavailable(missing)
                }
                guard let rows = try merge.next() else { break }
                try changes.add(rows)
            }
        }
    }
}
