internal import MarbleCluster
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// `discard_log`: replaces the applied entries of this node's root log with a snapshot.
///
/// The driver decides which entries must stay. This action only starts its work, and explains why it is incomplete.
struct DiscardLogAction: Sendable {
    let raft: RaftServer
    let database: Database
    /// The oldest entry that an archiver needs.
    let leasedIndex: RaftIndex?

    /// `{"index", "forget_imports"}` → `{"node_id", "index", "first_index", "discarded", "reason"}`.
    func discardLog(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let requested: RaftIndex? = try reader.count("index").map { RaftIndex($0) }
        let forgetsImports = try reader.bool("forget_imports") ?? false
        try reader.finish()
        if forgetsImports { database.omitImportsFromSnapshots() }
        let answer: ByteBuffer = try await raft.files().withGroup(of: nil) {
            driver, _, now -> Result<ByteBuffer, FlightError> in
            let index: RaftIndex = requested ?? driver.appliedIndex
            let reason: String? = discard(through: index, in: driver, now: now)
            if reason != nil, let refusal = refusal(through: index, in: driver) {
                return .failure(refusal)
            }
            let answer: ByteBuffer = JSONWriter.object { writer in
                writer.member("node_id", driver.core.nodeID)
                writer.member("index", index)
                writer.member("first_index", driver.core.firstIndex)
                writer.member("discarded", reason == nil)
                writer.member("reason", reason.map(JSONValue.string) ?? JSONValue.null)
            }
            return .success(answer)
        }.get()
        // A crash would otherwise bring the entries back.
        try await raft.syncLog()
        return answer
    }

    /// Returns why the log still contains entries through `index`; nil if it has none.
    private func discard(through index: RaftIndex, in driver: RaftDriver, now: RaftInstant)
        -> String?
    {
        guard driver.core.firstIndex <= index else { return nil }
        // In these two cases, a snapshot would be wasted.
        guard driver.appliedIndex >= index else {
            return "the node has applied the log only through entry \(driver.appliedIndex)"
        }
        if let leasedIndex, leasedIndex <= index {
            return
                "the lease of marble archive retains the log from entry \(leasedIndex), until a later write is archived or the archiver has been stopped for five minutes"
        }
        driver.discardAppliedEntries(through: index, now: now)
        guard driver.core.firstIndex <= index else { return nil }
        return Self.obstacle(to: index, in: driver, now: now)
    }

    /// An unavailable table prevents the snapshot until an operator acts, so the caller must not wait for it.
    private func refusal(through index: RaftIndex, in driver: RaftDriver) -> FlightError? {
        // A node that lags may not have applied the removal of the table yet.
        guard driver.appliedIndex >= index, driver.core.snapshotIndex < index,
            let failure = database.catalog.firstFailure
        else { return nil }
        return FlightError(
            .dataLoss,
            "node \(driver.core.nodeID) can't replace its log with a snapshot: \(failure.message)",
            reason: .tableDamaged)
    }

    private static func obstacle(to index: RaftIndex, in driver: RaftDriver, now: RaftInstant)
        -> String
    {
        if driver.offeredIndices.contains(where: { $0 < index }) {
            return "another member is installing an older snapshot of this node"
        }
        if driver.core.snapshotIndex < index {
            return
                "the snapshot is not complete; if this persists, check the disk and the shards with marble doctor"
        }
        if driver.configuration.core.isWitness {
            return "a witness retains entries until enough data nodes have them"
        }
        for member in driver.members.membership.members.sorted()
        where member != driver.core.nodeID && driver.core.hears(member, now: now) {
            if let matchIndex = driver.core.progress(of: member)?.matchIndex, matchIndex < index {
                return "node \(member) has received the log only through entry \(matchIndex)"
            }
        }
        return driver.members.shardPool?.placements == nil
            ? "the node is installing a snapshot"
            : "a majority of some shard's replicas has not stored these entries durably; if this persists, check marble balance"
    }
}
