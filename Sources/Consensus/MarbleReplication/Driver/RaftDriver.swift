internal import DequeModule
package import MarbleRaft
package import NIOCore

/// Entries that a node keeps in its log although a snapshot covers them.
package struct RaftLogRetention: Sendable, Equatable {
    /// The oldest entry to keep.
    package var firstIndex: RaftIndex
    /// About how many payload bytes are kept before the newest snapshot; older entries are discarded regardless.
    package var byteCountMax: UInt64

    package init(firstIndex: RaftIndex, byteCountMax: UInt64) {
        self.firstIndex = firstIndex
        self.byteCountMax = byteCountMax
    }
}

/// Drives one group: feeds `RaftCore`, keeps the payloads that the core never sees, and has the
/// core's outputs carried out through `RaftDriverPorts`.
///
/// It is synchronous and single-threaded, and knows no clock: in production it lives on an event
/// loop, in the simulator on a virtual one. Inputs only gather; `flush(now:)` carries out what they
/// have led to, once for all of them. Ports never call back from within a call.
package final class RaftDriver {
    package struct Configuration: Sendable {
        package var core: RaftCoreConfiguration
        /// The members with which the group was founded, or that this node was told of when it joined; nil: only the IDs
        /// in `core` are known.
        package var members: RaftMembers?
        /// Entries applied between two snapshots.
        package var snapshotDistance: UInt64
        /// Payload bytes applied after which a snapshot is made, however few the entries are: the next start reads
        /// them all again.
        package var snapshotByteDistance: UInt64 = 64 << 20
        /// Payload bytes applied after which a snapshot is made while there is nothing else to do. With fewer the next start
        /// is quick as well, and a database then still has those changes for whoever subscribes to them.
        package var quietSnapshotByteDistance: UInt64 = 32 << 20
        /// After a snapshot of more bytes than this, the next one also waits until as many bytes
        /// have been applied: writing a large state again and again would cost more than the log
        /// that it saves.
        package var snapshotByteCountSmall: UInt64 = 16 << 20
        /// Entries kept in the log before a snapshot, for members that are only a little behind.
        package var trailingEntryCount: UInt64
        /// Payload bytes of them.
        package var trailingByteCountMax: UInt64 = 256 << 20
        /// Payload bytes of the log that are kept for a member while it installs a snapshot, or twice the
        /// snapshot's, if that is more. Past it the member has to begin anew with a newer one.
        package var offeredByteCountMax: UInt64 = 256 << 20
        /// Payload bytes of entries that a witness keeps since other members lack them. Past it, they only get these from each
        /// other.
        package var witnessByteCountMax: UInt64 = 1 << 30
        package var tailByteCountMax: Int = 64 << 20
        package var sendByteCountMax: Int = 1 << 20
        package var applyByteCountMax: Int = 1 << 20
        package var entryByteCountMax: Int = 64 << 20
        /// Payload bytes of proposals whose outcome isn't known yet; more are refused.
        package var pendingByteCountMax: Int = 256 << 20
        /// Bytes of entries that wait for this node's disk before it takes no more from a leader, and
        /// applies no more of what a majority has committed without it.
        package var unpersistedByteCountMax: Int = 64 << 20
        /// How long the driver leaves a log alone that couldn't read an entry to apply.
        package var readRetryInterval: Duration = .seconds(1)
        /// Whether the state machine is a `RaftDurableStateMachine`: checkpoints then take the place of regular snapshots.
        package var isStateDurable = false
        /// For a shard, whose entries are its content: a snapshot covers only those that `discardEntries` has given up.
        package var retainsUnreleasedEntries = false
        /// Whether there are releases that don't know a command (`RaftEvolvingStateMachine`).
        package var isIncompatible: @Sendable (ByteBuffer) -> Bool = { _ in false }
        /// `RaftEvolvingStateMachine.isExtended`.
        package var isExtended: @Sendable (ByteBuffer) -> Bool = { _ in false }
        /// `RaftShardedStateMachine.needsPlacement`.
        package var needsPlacement: @Sendable (ByteBuffer) -> Bool = { _ in false }
        /// `RaftShardedStateMachine.needsStrictReader`.
        package var needsStrictReader: @Sendable (ByteBuffer) -> Bool = { _ in false }
        /// Which commands a full disk still accepts.
        package var spaceEffect: @Sendable (ByteBuffer) -> RaftSpaceEffect = { _ in .consumes }
        /// Where this node keeps its log, for messages about a full disk.
        package var storageName: String = "the node's data directory"
        /// Acknowledges what isn't durable: a bug that the simulator's own tests must find.
        package var plantsAcknowledgementBeforeSync = false

        var foundingMembers: RaftMembers {
            members
                ?? RaftMembers(core.membership)
        }

        package init(
            core: RaftCoreConfiguration, snapshotDistance: UInt64, trailingEntryCount: UInt64
        ) {
            self.core = core
            self.snapshotDistance = snapshotDistance
            self.trailingEntryCount = trailingEntryCount
        }
    }

    /// What a node has found on its disk.
    package struct Recovered: Sendable {
        package var hardState: RaftHardState
        package var log: RaftLogSummary
        /// The newest durable snapshot, which the state machine has been restored from, or checkpoint.
        package var snapshotIndex: RaftIndex
        package var isCheckpointed = false
        package var appliedIndex: RaftIndex
        /// What the snapshot and the log's entries say of the members, in the order of the log.
        package var members: [MembersEntry] = []
        /// The newest entries after the snapshot, which were read anyway.
        var tail: EntryTail?
        package init(
            hardState: RaftHardState, log: RaftLogSummary, snapshotIndex: RaftIndex,
            appliedIndex: RaftIndex
        ) {
            self.hardState = hardState
            self.log = log
            self.snapshotIndex = snapshotIndex
            self.appliedIndex = appliedIndex
        }
    }

    package internal(set) var core: RaftCore
    unowned let ports: any RaftDriverPorts
    package private(set) var configuration: Configuration
    var tail: EntryTail
    var output = RaftOutput()
    var outboxes = PeerOutboxes()
    /// Members, and whoever else has called, in a fixed order.
    var peers: [RaftNodeID] { outboxes.peers }
    /// What the core's memberships were made of: the last one that is applied, and those after it.
    var memberEntries: [MembersEntry] { didSet { areMembersUnchanged = false } }
    /// Whether the ports know the members, and these are settled.
    var areMembersUnchanged = false
    /// The last members that the ports were told of, and whether these were committed.
    var announcedMembers: RaftMembers?
    var areAnnouncedMembersSettled = true

    // Messages that wait for the disk.
    var waitingMessages: Deque<(sequence: UInt64, message: RaftMessage)> = []
    var lastWriteSequence: UInt64 = 0
    var persistedSequence: UInt64 = 0
    /// Entries after this one, of writes up to `persistedSequence`, still wait for space.
    var persistedEntryLimit = RaftIndex.max

    // The log's troubles.
    var isSpaceLow = false
    /// The index of the last snapshot of a peer that the disk had no space for.
    var oversizedSnapshotIndex: RaftIndex = 0
    var spaceRecovery = SpaceRecovery()
    /// The log's last entry at the start. The entries up to it are applied without being written again.
    let recoveredIndex: RaftIndex
    /// The log couldn't read the next entries to apply.
    var isLogUnreadable = false
    /// When entries to apply that the log couldn't read are asked for again.
    var readRetryAt: RaftInstant?

    /// Whether one of them has waited too long.
    var isStalled = false
    /// What the node's `StallDetector` has found.
    var nodeStalledSince: RaftInstant?
    var isDiskHung: Bool = false
    /// `StallDetector.isLogProgressing`.
    var isLogProgressing: Bool = false
    var stalledLeadership: StalledLeadership = StalledLeadership()
    /// Since when the log's writes, and what is being applied, have come no further.
    var writeWaitsSince: RaftInstant?
    var applyWaitsSince: RaftInstant?
    /// Since when proposals have waited for a commit behind the last one.
    private var commitWait: (index: RaftIndex, since: RaftInstant)?

    // Apply.
    package internal(set) var appliedIndex: RaftIndex
    var applying: (entries: [RaftEntry], through: RaftIndex)?
    var isReadingToApply = false
    var installing: RaftIndex?
    /// The last snapshot that the current leader has offered. The log can't continue while it is beyond the commit index.
    private(set) var offeredIndex: RaftIndex = 0

    // Snapshots.
    /// Of the newest snapshot or checkpoint.
    var snapshotIndex: RaftIndex
    /// Or a checkpoint.
    var isMakingSnapshot = false
    /// How far the state machine is durable by itself.
    var durableIndex: RaftIndex = 0
    /// The disk has changed the newest snapshot.
    var isSnapshotDamaged = false
    /// When the next snapshot may be tried after one that failed.
    var snapshotRetryAt: RaftInstant?
    var snapshotByteCount: UInt64 = 0
    /// Snapshots are numbered as they begin: the last that has begun, that is durable, and that somebody waits for.
    var snapshotNumbers: (begun: UInt64, made: UInt64, demanded: UInt64) = (0, 0, 0)
    var byteCountSinceSnapshot: UInt64 = 0
    var replay: ReplayWindow = ReplayWindow()
    /// The last entry that was applied by the last `maintain(now:)`.
    var maintainedIndex: RaftIndex = 0
    var idleLog = IdleLog()
    /// Payload bytes applied since the start, and how many they were at each snapshot that may be offered.
    var appliedByteCount: UInt64 = 0
    var snapshotMarks: [(index: RaftIndex, appliedByteCount: UInt64)] = []
    /// How many payload bytes were applied up to some entries, at regular distances.
    var appliedMarks: [(index: RaftIndex, appliedByteCount: UInt64)] = []

    /// What a reader of the log, such as an archiver, still needs.
    var retention: RaftLogRetention?
    /// Whether `installing` is a snapshot that this node has asked for, and that its log covers.
    var isSkippingToSnapshot = false

    /// While this node is regaining its vote.
    var rejoin: RejoinBarrier?
    /// The last barrier that this node has appended for each member.
    var barriers: [RaftNodeID: RejoinBarrier.Entry] = [:]

    // Of a root with shards.
    var shards: [RaftDriver] = []
    var links = LinkResolver()
    var floors = ShardFloors()
    var custody = ShardCustody()
    /// The shards in which this node doesn't vote, even if it does in the root.
    package var forgottenShards: ForgottenShards = ForgottenShards()

    // Of a shard.
    var linkedEntries = LinkedEntryCache()
    /// This node takes no part in the shard at present, so it doesn't campaign. It keeps its term and vote.
    package internal(set) var isDormant = false
    /// The last entry that no root entry needs any more.
    var discardableIndex: RaftIndex = 0
    /// The node is about to stop, and avoids leading.
    var isRetiring = false

    var proposals = PendingProposals()
    var reads: PendingReads
    var now: RaftInstant

    /// Changes how many entries are applied between two snapshots, from the next ones on, and kept before one.
    package func setSnapshotDistance(_ distance: UInt64) {
        configuration.snapshotDistance = distance
        configuration.trailingEntryCount = distance
    }

    package init(
        configuration: Configuration, recovered: Recovered, ports: any RaftDriverPorts,
        now: RaftInstant
    ) {
        self.configuration = configuration
        self.ports = ports
        self.now = now
        memberEntries = recovered.members
        if recovered.members.first.map({ $0.index > recovered.snapshotIndex }) ?? true {
            // The log's entries may still be removed again.
            memberEntries.insert(
                MembersEntry(index: 0, members: configuration.foundingMembers), at: 0)
        }
        var log = recovered.log
        log.memberships = memberEntries.map {
            RaftMembershipEntry(index: $0.index, membership: $0.members.membership)
        }
        core = RaftCore(
            configuration: configuration.core, hardState: recovered.hardState, log: log, now: now)
        core.restored(snapshotIndex: recovered.snapshotIndex, appliedIndex: recovered.appliedIndex)
        core.setCheckpointed(recovered.isCheckpointed)
        tail = recovered.tail ?? EntryTail(after: recovered.log.lastIndex)
        appliedIndex = recovered.appliedIndex
        recoveredIndex = recovered.log.lastIndex
        snapshotIndex = recovered.snapshotIndex
        reads = PendingReads(
            retryInterval: configuration.core.heartbeatInterval * 2,
            timeout: configuration.core.electionTimeout * 2,
            firstContext: configuration.core.seed)
        for peer in members.members where peer.nodeID != core.nodeID { open(peer.nodeID) }
        announcedMembers = members
        // Those that aren't the founding ones are announced once they are known to be committed.
        areAnnouncedMembersSettled = memberEntries.last?.index == 0
    }

    /// When `tick(now:)` must be called next, if nothing else happens before.
    package var nextDeadline: RaftInstant {
        var deadline = isDormant ? now.advanced(by: .seconds(3600)) : core.nextDeadline
        if let other = proposals.deadline, other < deadline { deadline = other }
        if let other = reads.nextDeadline, other < deadline { deadline = other }
        if let other = readRetryAt, other < deadline { deadline = other }
        if let other = stallDeadline, other < deadline { deadline = other }
        return deadline
    }

    package func tick(now: RaftInstant) {
        self.now = now
        if !isDormant { core.tick(now: now) }
        if let deadline = proposals.deadline, deadline <= now {
            proposals.failAll(Self.lostLeadership)
        }
        let isProgressing =
            applying != nil || isReceivingEntries(now: now) || isReceivingLinkedEntry
        reads.expire(now: now, isProgressing: isProgressing && !isDiskHung, core: &core)
        if let retryAt = readRetryAt, retryAt <= now { readRetryAt = nil }
        noteStall()
        if core.role == .leader, waitsSince != nil || nodeStalledSince != nil {
            stalledLeadership.observe(peers, in: core, now: now)
            if isStalled || nodeStalledSince != nil { updateImpairment() }
            // A transfer never ends if the successor lacks entries that only the hung disk has.
            if isDiskHung, let since = nodeStalledSince,
                since.advanced(by: configuration.core.electionTimeout * 3) <= now
            {
                core.stepDownIfDispensable(now: now)
            }
        }
        noteCommitWait()
    }

    /// Nothing is committed while members that are needed can't write: whoever has proposed something should hear why.
    private func noteCommitWait() {
        guard core.role == .leader, !proposals.isEmpty, core.commitIndex < core.lastIndex else {
            commitWait = nil
            return
        }
        guard let wait = commitWait, wait.index == core.commitIndex else {
            commitWait = (core.commitIndex, now)
            return
        }
        guard wait.since.advanced(by: configuration.core.electionTimeout * 8) <= now,
            isDiskHung || !core.hasWritingQuorum
        else { return }
        commitWait = nil
        let impaired = peers.filter { core.progress(of: $0)?.isImpaired == true }
        let names = impaired.map { "node \($0)" }.joined(separator: " and ")
        proposals.failAll(
            RaftError(
                .outcomeUnknown,
                """
                too few nodes can write their \
                logs\(names.isEmpty ? "" : " (\(names) can't)"); the write may still take \
                effect once a majority can: check marble status, and retry it with a session
                """
            ))
    }

    /// Takes a peer's messages, and the entries of their append requests, in order.
    package func receive(_ batch: RaftBatch, now: RaftInstant) {
        self.now = now
        var offset = 0
        for message in batch.messages {
            var entryCount = 0
            var message = message
            if case .appendRequest(var append) = message.body {
                guard append.lastIndex >= append.previousIndex,
                    append.lastIndex - append.previousIndex
                        <= UInt64(batch.entries.count - offset)
                else { return }
                entryCount = Int(append.lastIndex - append.previousIndex)
                let entries = batch.entries[offset..<offset + entryCount]
                guard Self.entries(entries, match: append),
                    Self.addMemberships(of: entries, to: &append)
                else { return }
                if !append.memberships.isEmpty { message.body = .appendRequest(append) }
            }
            open(message.from)
            // What isn't taken the leader sends again, and no faster than it is taken.
            if message.isRejoin {
                receiveRejoin(message)
            } else if entryCount == 0 || isDiskKeepingUp,
                let accepted = core.step(message, now: now)
            {
                store(batch.entries[offset..<offset + entryCount], accepted: accepted)
            }
            offset += entryCount
        }
    }

    /// Whether this node has declined the leader's snapshot, and still lacks its entries.
    package var awaitsBackfill: Bool { custody.declinedIndex > core.commitIndex }

    /// Takes consecutive committed entries from any member's log. Returns whether they advanced the commit index.
    package func appendCommitted(_ entries: [RaftEntry], previousTerm: RaftTerm) -> Bool {
        guard let first = entries.first, let last = entries.last, first.index > 0 else {
            return false
        }
        var runs: [RaftTermRun] = []
        for entry in entries where entry.term != runs.last?.term {
            runs.append(RaftTermRun(firstIndex: entry.index, term: entry.term))
        }
        var append: RaftAppend = RaftAppend(
            previousIndex: first.index - 1, previousTerm: previousTerm, termRuns: runs,
            lastIndex: last.index, commitIndex: last.index)
        guard installing == nil, last.index <= RaftIndex.max / 2, first.index <= last.index,
            Self.entries(entries[...], match: append),
            Self.addMemberships(of: entries[...], to: &append)
        else { return false }
        let before: RaftIndex = core.commitIndex
        if let accepted = core.appendCommitted(append) { store(entries[...], accepted: accepted) }
        return core.commitIndex > before
    }

    /// Returns false if a membership entry is malformed.
    private static func addMemberships(
        of entries: ArraySlice<RaftEntry>, to append: inout RaftAppend
    ) -> Bool {
        for entry in entries where entry.hasMembers {
            guard let members = RaftMembers(payload: entry.payload) else { return false }
            append.memberships.append(
                RaftMembershipEntry(index: entry.index, membership: members.membership))
        }
        return true
    }

    /// Whether few enough entries wait for this node's disk that more may come.
    var isDiskKeepingUp: Bool {
        tail.byteCount(after: core.persistedIndex) < configuration.unpersistedByteCountMax
    }

    /// Whether the entries carried are those that the header speaks of.
    private static func entries(_ entries: ArraySlice<RaftEntry>, match append: RaftAppend) -> Bool
    {
        var expected = append.previousIndex
        var runs = append.termRuns.makeIterator()
        var run: RaftTermRun? = nil
        var upcoming = runs.next()
        for entry in entries {
            expected += 1
            while let candidate = upcoming, candidate.firstIndex <= entry.index {
                run = candidate
                upcoming = runs.next()
            }
            guard entry.index == expected, let run, run.term == entry.term else { return false }
        }
        return true
    }

    private func store(_ entries: ArraySlice<RaftEntry>, accepted: ClosedRange<RaftIndex>) {
        proposals.truncated(from: accepted.lowerBound)
        if tail.endIndex != accepted.lowerBound { makeTailEnd(at: accepted.lowerBound) }
        while memberEntries.last.map({ $0.index >= accepted.lowerBound }) == true {
            memberEntries.removeLast()
        }
        for entry in entries where accepted.contains(entry.index) {
            tail.append(entry)
            if entry.hasMembers, let members = RaftMembers(payload: entry.payload) {
                memberEntries.append(MembersEntry(index: entry.index, members: members))
            }
        }
    }

    /// Carries out everything that the inputs since the last flush have led to.
    package func flush(now: RaftInstant) {
        self.now = now
        reads.issue(now: now, core: &core)
        while core.takeAnyOutput(into: &output) { handleOutput() }
        releaseMessages()
        announceMembers()
        cutReleasedLog()
        outboxes.drain { batch, peer in _ = ports.send(batch, to: peer) }
        if core.needsSnapshot, applying == nil { makeSnapshot() }
        startApply()
        evictTail()
    }

    private func handleOutput() {
        if let noop = output.leaderNoop {
            let entry = RaftEntry(
                index: noop.index, term: noop.term, kind: .noop, payload: ByteBuffer())
            proposals.truncated(from: noop.index)
            if tail.endIndex != noop.index { makeTailEnd(at: noop.index) }
            tail.append(entry)
        }
        if let entry = output.membership { append(members.settled, at: entry) }
        if let persist = output.persist { write(persist) }
        for message in output.messages { outboxes.add(message) }
        for message in output.messagesAfterPersist {
            waitingMessages.append((lastWriteSequence, message))
        }
        fulfil(output.sends)
        for state in output.readStates {
            reads.confirmed(state.context, index: state.index, now: now)
        }
        // Read failures need nothing: every read is asked again until it is answered or too late.
        if let change = output.roleChange {
            offeredIndex = 0
            if change.role != .leader { proposals.leadershipLost(deadline: graceDeadline) }
            if isStalled || nodeStalledSince != nil { updateImpairment() }
            if change.leader != nil { reads.leaderChanged(now: now, core: &core) }
            ports.roleChanged(role: change.role, term: change.term, leader: change.leader)
        }
        if let install = output.snapshotInstall, installing == nil {
            offeredIndex = install.index
            if ShardDuties(root: self, shards: shards).mayInstallSnapshot(at: install.index) {
                (installing, custody.declinedIndex) = (install.index, 0)
                ports.installSnapshot(from: install.from, index: install.index, term: install.term)
            } else {
                custody.declinedIndex = install.index
                core.snapshotInstallFailed(now: now)
            }
        }
        reads.complete(applied: appliedIndex, now: now)
    }

    private var graceDeadline: RaftInstant {
        now.advanced(by: configuration.core.electionTimeout * 2)
    }

    func makeTailEnd(at index: RaftIndex) {
        if index < tail.endIndex, index > tail.firstIndex {
            tail.truncate(from: index)
        } else {
            tail.reset(after: index - 1)
        }
    }

    private func write(_ persist: RaftPersist) {
        var entries: [RaftEntry] = []
        if let range = persist.append {
            entries.reserveCapacity(range.count)
            let copied = tail.copy(
                range.lowerBound, through: range.upperBound, byteCountMax: .max, into: &entries)
            precondition(
                copied?.last == range.upperBound, "entries \(range) to persist aren't in the tail")
        }
        noteFreeing(entries)
        lastWriteSequence = persist.sequence
        if writeWaitsSince == nil { writeWaitsSince = now }
        ports.write(
            RaftLogWrite(
                sequence: persist.sequence, truncateFrom: persist.truncateFrom, entries: entries,
                hardState: persist.hardState, compactThrough: nil))
        if configuration.plantsAcknowledgementBeforeSync {
            persistedSequence = persist.sequence
            core.persisted(sequence: persist.sequence, now: now)
        }
    }

    private func releaseMessages() {
        while let first = waitingMessages.first, first.sequence <= persistedSequence {
            waitingMessages.removeFirst()
            let message = first.message.acknowledging(atMost: persistedEntryLimit)
            outboxes.add(message)
        }
    }

    /// What is durable can be read from the log again, for a peer or to be applied.
    private func evictTail() {
        tail.evict(through: core.persistedIndex, byteCountMax: configuration.tailByteCountMax)
        // Few of the entries that nobody waits for are kept, so that new ones reuse their memory. A shard's wait for the root.
        let keptByteCount: Int = configuration.tailByteCountMax / 32
        guard tail.byteCount > keptByteCount + keptByteCount / 16,
            !configuration.retainsUnreleasedEntries
        else { return }
        tail.evict(
            through: min(core.persistedIndex, appliedIndex, core.leastMatchIndex(of: peers)),
            byteCountMax: keptByteCount)
    }

    package static let diskHung: RaftError = RaftError(
        .unavailable, "this node's disk doesn't respond; try again at another node")

    static let lostLeadership = RaftError(
        .outcomeUnknown,
        """
        this node stopped leading the group before the entry was committed; the \
        write may or may not take effect, now or later: retry it with a session
        """
    )
}

/// These are `mutating` only so that the core stays in place. The compiler copies all of it for a call into another module that
/// borrows a property of a class.
extension RaftCore {
    @inline(never)
    fileprivate mutating func takeAnyOutput(into output: inout RaftOutput) -> Bool {
        guard hasOutput else { return false }
        takeOutput(into: &output)
        return true
    }

    /// The last entry that all of these peers have; unlimited on a follower.
    @inline(never)
    fileprivate mutating func leastMatchIndex(of peers: [RaftNodeID]) -> RaftIndex {
        var least: RaftIndex = .max
        for peer in peers { least = min(least, progress(of: peer)?.matchIndex ?? .max) }
        return least
    }

    @inline(never)
    mutating func makeAppend(for send: RaftSend, through last: RaftIndex) -> RaftMessage? {
        appendMessage(for: send, through: last)
    }
}

extension RaftMessage {
    /// The message, where it acknowledges entries after `index` without those.
    fileprivate func acknowledging(atMost index: RaftIndex) -> RaftMessage {
        var message = self
        switch body {
        case .appendResponse(var response):
            guard case .accepted(let matchIndex) = response.outcome, matchIndex > index else {
                break
            }
            response.outcome = .accepted(matchIndex: index)
            message.body = .appendResponse(response)
        case .snapshotResponse(installed: true, let covered) where covered > index:
            message.body = .snapshotResponse(installed: true, index: index)
        default: break
        }
        return message
    }
}
