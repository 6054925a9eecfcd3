internal import Logging
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight

/// Limits the rows that stay in memory only because readers are behind: past changes, and former memtables.
enum RetainedRows {
    static func startLimiting(in engine: Engine, account: MemoryAccount) {
        let node = engine.node
        // The history serves all callers, so it uses the share of none of them.
        let memory = CallerMemory(account, owner: MemoryOwner(identity: nil, address: nil))
        node.database.changes.setLease(memory.makeLease { !$0.isScarce })
        let worker = node.runtime.makeWorker(name: "marble-spill")
        engine.jobs.start(
            "review of retained rows", every: MemtableSpiller.interval,
            with: MemtableSpiller(node.database)
        ) { spiller in
            node.database.changes.trimHistory()
            guard spiller.review() else { return }
            do {
                try await worker.run { [spiller] in try spiller.spill() }
            } catch {
                try Task.checkCancellation()
                spiller.noteFailure()
                node.logger.warning(
                    "rows that slow readers retain stay in memory, because they can't be moved to the disk; check the data directory, or stop those readers",
                    metadata: ["error": "\(error)"])
            }
        }
    }
}
