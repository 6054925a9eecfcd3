package import MarbleRaft
package import NIOCore

extension RaftDriver {
    /// The log's write `sequence`, and all before it, are durable.
    ///
    /// - Parameter lastIndex: entries after this one are left out: they wait for space. Once they are
    ///   durable, the same sequence comes again.
    package func logPersisted(
        sequence: UInt64, through lastIndex: RaftIndex = .max, now: RaftInstant
    ) {
        self.now = now
        guard sequence >= persistedSequence else { return }
        persistedSequence = sequence
        persistedEntryLimit = lastIndex
        writeWaitsSince = sequence < lastWriteSequence ? now : nil
        core.persisted(sequence: sequence, through: lastIndex, now: now)
        noteStall()
    }

    /// The log's disk is full, or has space again. A leader without space hands over; where nobody can
    /// take over, it refuses proposals.
    package func logSpaceChanged(isLow: Bool, now: RaftInstant) {
        self.now = now
        isSpaceLow = isLow
        updateImpairment()
    }

    /// The node is about to stop: it hands its leadership over, and is given no other.
    package func retire(now: RaftInstant) {
        self.now = now
        isRetiring = true
        updateImpairment()
    }

    /// A stall concerns all groups of a node, including those that have nothing to write.
    func setNodeStalled(by detector: StallDetector, now: RaftInstant) {
        (isDiskHung, isLogProgressing) = (detector.isHung, detector.isLogProgressing)
        let isStalled: Bool = detector.isImpaired
        guard isStalled != (nodeStalledSince != nil) else { return }
        self.now = now
        nodeStalledSince = isStalled ? now : nil
        updateImpairment()
    }

    func updateImpairment() {
        core.setImpaired(isSpaceLow || isLogUnreadable || isRetiring || isImpairedByStall, now: now)
    }

    /// A leader first gives its followers the time to report the same stall.
    private var isImpairedByStall: Bool {
        guard core.role == .leader else { return isStalled || nodeStalledSince != nil }
        let timeout: Duration = configuration.core.electionTimeout
        let patience: Duration =
            stallLimit + max(timeout / 2, configuration.core.heartbeatInterval * 2)
        let deadlines: [RaftInstant?] = [
            (isLogProgressing ? applyWaitsSince : waitsSince)?.advanced(by: patience),
            nodeStalledSince?.advanced(by: max(timeout, .seconds(1))),
        ]
        // A follower with an equally slow disk can finish a whole sync earlier.
        let healthyTime: Duration = max(patience, .seconds(4))
        return deadlines.contains { $0.map { $0 <= now } ?? false }
            && stalledLeadership.hasSuccessor(in: core, healthyFor: healthyTime, now: now)
    }

    /// A disk that hangs, or a state machine that doesn't get on, is noticed after two election timeouts.
    private var stallLimit: Duration { configuration.core.electionTimeout * 2 }

    /// When a stall will have to be noticed; nil while nothing waits, or it has been noticed.
    var stallDeadline: RaftInstant? {
        isStalled ? nil : waitsSince?.advanced(by: stallLimit)
    }

    var waitsSince: RaftInstant? {
        guard let writeWaitsSince, let applyWaitsSince else {
            return writeWaitsSince ?? applyWaitsSince
        }
        return min(writeWaitsSince, applyWaitsSince)
    }

    /// A node that hangs shouldn't lead.
    func noteStall() {
        if applying == nil, applyWaitsSince != nil, isReceivingLinkedEntry { applyWaitsSince = now }
        let hasStalled: Bool = waitsSince.map { $0.advanced(by: stallLimit) <= now } ?? false
        guard hasStalled != isStalled else { return }
        isStalled = hasStalled
        updateImpairment()
    }

    /// What the log has read, from `read.first` on; nil when it couldn't.
    package func logRead(_ read: RaftLogRead, entries: [RaftEntry]?, now: RaftInstant) {
        self.now = now
        switch read.purpose {
        case .apply:
            isReadingToApply = false
            guard installing == nil, applying == nil, read.first == appliedIndex + 1 else { return }
            noteReadable(entries != nil)
            if let entries { apply(entries) }
        case .send(let send):
            guard let entries, let last = entries.last else {
                return core.sendFailed(to: send.to, ticket: send.ticket)
            }
            ship(entries, for: send, through: last.index)
        case .link:
            linkedEntries.endRead(
                entries, retryAt: now.advanced(by: configuration.readRetryInterval))
        }
    }

    /// A node that can't read what it has to apply answers no writes: it shouldn't lead. It tries again
    /// after a pause.
    private func noteReadable(_ isReadable: Bool) {
        readRetryAt = isReadable ? nil : now.advanced(by: configuration.readRetryInterval)
        guard isLogUnreadable == isReadable else { return }
        isLogUnreadable = !isReadable
        updateImpairment()
    }

    /// Gives sends their payloads: from memory, or by way of the disk. Consecutive sends of the same entries share one copy.
    func fulfil(_ sends: [RaftSend]) {
        var entries: [RaftEntry] = []
        var copied: (first: RaftIndex, last: RaftIndex, through: RaftIndex?)?
        for send in sends {
            guard !send.isEmpty else {
                ship([], for: send, through: send.previousIndex)
                continue
            }
            if copied?.first != send.first || copied?.last != send.last {
                entries = []
                let through: RaftIndex? = tail.copy(
                    send.first, through: send.last, byteCountMax: configuration.sendByteCountMax,
                    into: &entries)?.last
                copied = (send.first, send.last, through)
            }
            if let through = copied?.through {
                ship(entries, for: send, through: through)
            } else {
                ports.read(
                    RaftLogRead(
                        purpose: .send(send), first: send.first,
                        last: min(send.last, tail.firstIndex - 1),
                        byteCountMax: configuration.sendByteCountMax))
            }
        }
    }

    private func ship(_ entries: [RaftEntry], for send: RaftSend, through last: RaftIndex) {
        let byteCount = entries.reduce(0) { $0 + $1.payload.readableBytes }
        guard let route = core.route(send, through: last, byteCount: byteCount, now: now) else {
            return
        }
        if route.omitsEntries { return ship([], for: send, through: send.previousIndex) }
        guard let message = core.makeAppend(for: send, through: last) else { return }
        switch route.lane {
        case .control:
            outboxes.add(message, entries: entries)
        case .bulk:
            if let repeated = route.repeated { repeatOnBulkLane(repeated) }
            // One message per append, so that the peer stores each while the next is in transit.
            let batch = RaftBatch(messages: [message], entries: entries, lane: .bulk)
            guard ports.send(batch, to: send.to) else {
                return core.sendFailed(to: send.to, ticket: send.ticket)
            }
        }
        core.didSend(to: send.to, ticket: send.ticket, through: last, byteCount: byteCount)
    }

    /// Entries that have left memory aren't repeated. At worst, the peer then rejects the next append.
    private func repeatOnBulkLane(_ send: RaftSend) {
        var entries: [RaftEntry] = []
        guard tail.copy(send.first, through: send.last, byteCountMax: .max, into: &entries) != nil,
            let message = core.appendMessage(for: send, through: send.last)
        else { return }
        _ = ports.send(RaftBatch(messages: [message], entries: entries, lane: .bulk), to: send.to)
    }

    /// Whether entries that this node lacks are on their way, and it can store them.
    func isReceivingEntries(now: RaftInstant) -> Bool {
        core.isReceivingEntries(now: now) && isDiskKeepingUp && !isSpaceLow
    }

    /// Whether the next entry to apply waits for a shard whose entries are on their way.
    var isReceivingLinkedEntry: Bool {
        guard let shard = awaitedLink?.shard, shards.indices.contains(shard) else { return false }
        return shards[shard].isReceivingEntries(now: now)
    }

    // MARK: Apply

    func startApply() {
        // A state that survives a crash mustn't have what the log may lose in it.
        let last = min(core.commitIndex, configuration.isStateDurable ? core.persistedIndex : .max)
        guard applying == nil, !isReadingToApply, installing == nil, readRetryAt == nil,
            last > appliedIndex, mayApplyUnpersisted, !waitsForSnapshot()
        else { return }
        if links.nextIndex == appliedIndex + 1 { return applyResolved() }
        var entries: [RaftEntry] = []
        let copied = tail.copy(
            appliedIndex + 1, through: last, byteCountMax: configuration.applyByteCountMax,
            into: &entries)
        if copied != nil { return apply(entries) }
        isReadingToApply = true
        ports.read(
            RaftLogRead(
                purpose: .apply, first: appliedIndex + 1, last: min(last, tail.firstIndex - 1),
                byteCountMax: configuration.applyByteCountMax))
    }

    /// Whether a restart would replay too much, so that nothing is applied until the snapshot in progress is durable.
    private func waitsForSnapshot() -> Bool {
        guard isMakingSnapshot, replay.byteCount >= ports.replayByteCountMax / 4 else {
            return false
        }
        // Such a wait could take minutes, or keep a full disk from being freed. Forgetting the entries spares the next
        // snapshot a wait too.
        if ports.isSnapshotDelayed { replay = ReplayWindow() }
        return replay.byteCount >= ports.replayByteCountMax
    }

    /// A majority may be faster than this node's disk, and its entries are applied without waiting for
    /// that; but they stay in memory until the disk has them. So the disk may only fall behind so far:
    /// then proposals wait, and with them whoever makes them.
    private var mayApplyUnpersisted: Bool {
        let unpersisted = tail.byteCount(after: core.persistedIndex)
        return unpersisted - tail.byteCount(after: max(appliedIndex, core.persistedIndex))
            < configuration.unpersistedByteCountMax
    }

    private func apply(_ entries: [RaftEntry]) {
        // All later entries were examined when they were written.
        if appliedIndex < recoveredIndex { noteFreeing(entries) }
        guard !configuration.core.isWitness, entries.contains(where: \.hasLinks) else {
            return handToStateMachine(entries)
        }
        links.load(entries)
        applyResolved()
    }

    /// The shard entry that the next entry waits for. The driver needs a flush after each flush of that shard.
    package var awaitedLink: RaftLink? { links.awaitedLink }

    private func applyResolved() {
        let skipped = ports.skippedShards
        let entries = links.takeResolved(byteCountMax: configuration.applyByteCountMax) {
            attachment(for: $0, at: $1, skipping: skipped)
        }
        if entries.isEmpty, applyWaitsSince == nil { applyWaitsSince = now }
        handToStateMachine(entries)
    }

    /// What a root entry gets for a link; nil if it has to wait.
    private func attachment(for link: RaftLink, at index: RaftIndex, skipping skipped: ShardSet?)
        -> ByteBuffer?
    {
        if skipped?[link.shard] == true { return link.placeholder }
        if shards.indices.contains(link.shard), shards[link.shard].has(link) {
            return shards[link.shard].payload(of: link, now: now)
        }
        let duties: ShardDuties = ShardDuties(root: self, shards: shards)
        guard skipped != nil, isUnobtainable(link) || duties.isBlocked(link.shard, by: index)
        else { return nil }
        if placement(of: link.shard)?.includes(core.nodeID) == true {
            custody.miss(link, at: index)
        }
        return link.placeholder
    }

    private func placement(of shard: Int) -> ShardPlacement? {
        members.shardPool?.placements.flatMap { $0.indices.contains(shard) ? $0[shard] : nil }
    }

    /// Whether there is no use in waiting for a shard's entry.
    func isUnobtainable(_ link: RaftLink) -> Bool {
        let shard = shards.indices.contains(link.shard) ? shards[link.shard] : nil
        if shard?.has(link) == true { return false }
        if let placement = placement(of: link.shard),
            !placement.includes(core.nodeID) || link.index <= placement.base.index
        {
            return true
        }
        guard let shard else { return false }
        return link.index < shard.core.firstIndex
            || custody.hasGivenUp(on: link.shard, lastIndex: shard.core.lastIndex)
                && !shard.isReceivingEntries(now: now)
    }

    /// Whether this shard's log has an entry.
    func has(_ link: RaftLink) -> Bool {
        link.index >= core.firstIndex && core.term(at: link.index) == link.term
    }

    /// The payload of this shard's entry, if it is in memory.
    package func recentPayload(of link: RaftLink) -> ByteBuffer? {
        tail[link.index].flatMap { $0.term == link.term ? $0.payload : nil }
    }

    /// The payload of this shard's entry; nil while it is being read from the disk.
    private func payload(of link: RaftLink, now: RaftInstant) -> ByteBuffer? {
        if let entry = tail[link.index] ?? linkedEntries.take(link), entry.term == link.term {
            return entry.payload
        }
        if link.index < tail.firstIndex, linkedEntries.beginRead(now: now) {
            ports.read(
                RaftLogRead(
                    purpose: .link, first: link.index, last: tail.firstIndex - 1,
                    byteCountMax: configuration.applyByteCountMax))
        }
        return nil
    }

    private func handToStateMachine(_ entries: [RaftEntry]) {
        guard let last = entries.last else { return }
        let commands: [RaftEntry] =
            entries.allSatisfy { $0.kind == .command }
            ? entries : entries.filter { $0.kind == .command }
        applying = (commands, last.index)
        applyWaitsSince = now
        ports.apply(commands, through: last.index)
    }

    /// The state machine has applied what `RaftDriverPorts.apply` was given.
    package func applied(outcomes: [ByteBuffer], now: RaftInstant) {
        self.now = now
        guard let batch = applying else { return }
        applying = nil
        applyWaitsSince = nil
        noteStall()
        appliedIndex = batch.through
        let byteCount = batch.entries.reduce(0) { $0 + UInt64($1.byteCount) }
        byteCountSinceSnapshot += byteCount
        appliedByteCount += byteCount
        replay.add(byteCount: byteCount)
        // No snapshot can begin now, so these entries would make all others wait for the next one.
        if !custody.missedShards.isEmpty { replay = ReplayWindow() }
        markApplied()
        core.applied(through: batch.through)
        proposals.applied(batch.entries, outcomes: outcomes, through: batch.through)
        reads.complete(applied: appliedIndex, now: now)
        considerSnapshot()
        startApply()
    }

    private func markApplied() {
        let distance = min(configuration.trailingByteCountMax, retention?.byteCountMax ?? .max) / 16
        guard appliedByteCount - (appliedMarks.last?.appliedByteCount ?? 0) >= distance else {
            return
        }
        appliedMarks.append((appliedIndex, appliedByteCount))
    }

    /// The last entry before those that are kept for members that are only a little behind a snapshot.
    private func trailingStart(of snapshot: RaftIndex) -> RaftIndex {
        if configuration.core.isWitness {
            return max(
                min(core.releasedIndex, snapshot),
                entry(before: snapshot, byteCount: configuration.witnessByteCountMax))
        }
        let count = configuration.trailingEntryCount
        let start = max(
            snapshot > count ? snapshot - count : 0,
            entry(before: snapshot, byteCount: configuration.trailingByteCountMax),
            min(snapshot, replicatedIndex, spaceRecovery.isActive ? .max : idleLog.releasedIndex))
        guard let retention else { return start }
        return min(
            start,
            max(
                max(retention.firstIndex, 1) - 1,
                entry(before: snapshot, byteCount: retention.byteCountMax)))
    }

    /// The last entry that every responsive follower has; on a follower, unlimited.
    private var replicatedIndex: RaftIndex {
        peers.filter { core.hears($0, now: now) }.compactMap { core.progress(of: $0)?.matchIndex }
            .min() ?? .max
    }

    /// Changes what is kept for readers of the log, and discards what only the previous retention has kept.
    package func retainLog(_ new: RaftLogRetention?, now: RaftInstant) {
        self.now = now
        let previous = retention
        retention = new
        guard let previous, previous != new, installing == nil, !configuration.core.isWitness,
            // Otherwise the retention isn't what limits the log's start.
            previous.firstIndex <= snapshotIndex
        else { return }
        trimLog()
    }

    // MARK: Full disks

    func noteFreeing(_ entries: [RaftEntry]) {
        // A shard's entries take effect through the root.
        guard !configuration.retainsUnreleasedEntries else { return }
        let spaceEffect: @Sendable (ByteBuffer) -> RaftSpaceEffect = configuration.spaceEffect
        for entry in entries where entry.kind == .command {
            let command = entry.hasLinks ? RaftLinks.command(of: entry.payload) : entry.payload
            if spaceEffect(command) == .frees { spaceRecovery.noteFreeing(at: entry.index) }
        }
    }

    /// Frees the space of dropped and deleted data on a full disk. To be called once a second.
    package func recoverSpace(isWritingFiles: Bool, now: RaftInstant) {
        self.now = now
        let step = spaceRecovery.step(
            isSpaceLow: isSpaceLow, isWritingFiles: isWritingFiles, lastIndex: core.lastIndex,
            appliedIndex: appliedIndex, snapshotIndex: snapshotIndex)
        switch step {
        case .releaseReserve: ports.setReserveReleased(true)
        case .restoreReserve: ports.setReserveReleased(false)
        case .makeSnapshot: if applying == nil { makeSnapshot() }
        case nil: break
        }
    }

    /// The last entry that lies so many payload bytes before a snapshot; 0 if there is none, or it isn't known.
    private func entry(before snapshot: RaftIndex, byteCount: UInt64) -> RaftIndex {
        let end = appliedMarks.last { $0.index <= snapshot }?.appliedByteCount ?? 0
        return appliedMarks.last { $0.appliedByteCount + byteCount <= end }?.index ?? 0
    }

    // MARK: Snapshots

    private func isSnapshotDue(at index: RaftIndex) -> Bool {
        index - snapshotIndex >= configuration.snapshotDistance
            || byteCountSinceSnapshot >= configuration.snapshotByteDistance
    }

    private func considerSnapshot() {
        if isSnapshotNeeded || configuration.retainsUnreleasedEntries {
            return makeSnapshot()
        }
        if configuration.isStateDurable { return considerCheckpoint() }
        // The other half is for what is applied while the snapshot is written.
        if byteCountSinceSnapshot >= ports.replayByteCountMax / 2 { return makeSnapshot() }
        guard isSnapshotDue(at: appliedIndex) else { return }
        let isWorthIt =
            if let byteCount = ports.snapshotByteCount {
                isWorthIt(namingFiles: UInt64(byteCount), entryCount: appliedIndex - snapshotIndex)
            } else {
                snapshotByteCount <= configuration.snapshotByteCountSmall
                    || byteCountSinceSnapshot >= snapshotByteCount
            }
        if isWorthIt { makeSnapshot() }
    }

    /// What a state machine keeps in memory soon goes to files, and needn't be in a snapshot then. So a large one waits
    /// for that, unless the log would get much longer meanwhile.
    private func isWorthIt(namingFiles byteCount: UInt64, entryCount: UInt64) -> Bool {
        let byteCountSmall = configuration.snapshotByteCountSmall
        let distance: UInt64 = configuration.snapshotByteDistance
        if byteCount <= byteCountSmall / 16 || byteCountSinceSnapshot >= 8 * byteCount
            || byteCountSinceSnapshot >= max(byteCount, 4 * distance)
        {
            return true
        }
        let isLarge: Bool =
            byteCountSinceSnapshot >= 2 * byteCount
            || byteCountSinceSnapshot >= max(byteCount, 2 * distance)
            || byteCount <= byteCountSmall && entryCount / 10 >= configuration.snapshotDistance
        // The snapshot would have to wait for those files, and then compete with the next ones for the disk.
        return isLarge && !ports.isWritingFiles
    }

    /// Makes a snapshot however little was applied since the last one, if anything was, and no member is installing
    /// one, which has to stay.
    package func requestSnapshot(now: RaftInstant) {
        self.now = now
        if applying == nil, offeredIndices.isEmpty { makeSnapshot() }
    }

    /// Makes a snapshot, if the next start would have much to apply again, once nothing has been applied since the last
    /// call. To be called regularly.
    package func maintain(now: RaftInstant) {
        self.now = now
        let isQuiet = appliedIndex == maintainedIndex
        maintainedIndex = appliedIndex
        releaseIdleLog()
        guard isQuiet, applying == nil, offeredIndices.isEmpty, !configuration.isStateDurable,
            byteCountSinceSnapshot >= configuration.quietSnapshotByteDistance,
            byteCountSinceSnapshot >= UInt64(ports.snapshotByteCount ?? 0) / 2
        else { return }
        makeSnapshot()
    }

    /// Whether the log of an idle node is being discarded, which frees segments only with the log's next syncs.
    package var isReleasingLog: Bool { idleLog.isReleasing }

    /// Only where a snapshot is small, because it names files.
    private func releaseIdleLog() {
        guard ports.snapshotByteCount != nil, !configuration.core.isWitness else { return }
        idleLog.step(
            appliedIndex: appliedIndex, appliedByteCount: appliedByteCount,
            burstByteCount: configuration.quietSnapshotByteDistance)
        guard idleLog.isReleasing, applying == nil, installing == nil else { return }
        if snapshotIndex >= idleLog.releasedIndex {
            trimLog()
        } else if offeredIndices.isEmpty, !ports.isWritingFiles {
            makeSnapshot()
        }
    }

    /// Replaces the applied entries with a snapshot, except those that a responsive member, a shard or a reader of the log needs.
    ///
    /// - Parameter index: the last entry that must go. No snapshot is made if the newest one covers it.
    package func discardAppliedEntries(through index: RaftIndex = .max, now: RaftInstant) {
        self.now = now
        guard installing == nil, !configuration.retainsUnreleasedEntries else { return }
        idleLog.release(through: appliedIndex)
        if snapshotIndex > 0 { trimLog() }
        if min(index, appliedIndex) > snapshotIndex, !isMakingSnapshot, offeredIndices.isEmpty {
            _ = hasSnapshot(demandSnapshot(), now: now)
        }
    }

    /// The disk has changed a snapshot. If it is the newest, another one is made, at the same index if nothing was applied
    /// since.
    package func snapshotDamaged(index: RaftIndex, now: RaftInstant) {
        self.now = now
        guard index == snapshotIndex else { return }
        isSnapshotDamaged = true
        if applying == nil { makeSnapshot() }
    }

    /// Whether a snapshot is needed even if nothing was applied since the last one.
    private var isSnapshotNeeded: Bool {
        isSnapshotDamaged || core.needsSnapshot || snapshotNumbers.demanded > snapshotNumbers.made
    }

    /// Asks for a snapshot that begins after this call, and returns its number for `hasSnapshot`.
    package func demandSnapshot() -> UInt64 {
        snapshotNumbers.demanded = snapshotNumbers.begun + 1
        return snapshotNumbers.demanded
    }

    /// Whether a demanded snapshot has begun, and has neither failed nor become durable yet.
    func isWritingSnapshot(_ number: UInt64) -> Bool {
        isMakingSnapshot && snapshotNumbers.begun >= number
    }

    /// Whether a demanded snapshot is durable. To be called until it is.
    package func hasSnapshot(_ number: UInt64, now: RaftInstant) -> Bool {
        self.now = now
        if snapshotNumbers.made < number, applying == nil { makeSnapshot() }
        return snapshotNumbers.made >= number
    }

    /// Begins to replace the whole log with a snapshot that no leader has offered. False if the log goes beyond it, or if that
    /// isn't possible now. Otherwise, `snapshotInstalled` or `snapshotInstallFailed` must follow.
    package func beginInstall(of name: SnapshotStore.Name) -> Bool {
        guard installing == nil, applying == nil, !isMakingSnapshot,
            mayReplaceLog(through: name.index)
        else { return false }
        installing = name.index
        return true
    }

    func mayReplaceLog(through index: RaftIndex) -> Bool {
        core.role != .leader && index >= core.lastIndex && index > core.commitIndex
    }

    private var mayMakeSnapshot: Bool {
        custody.missedShards.isEmpty && !isMakingSnapshot && installing == nil
            && snapshotRetryAt.map { $0 <= now } ?? true
    }

    func makeSnapshot() {
        let index =
            configuration.retainsUnreleasedEntries
            ? max(min(discardableIndex, appliedIndex), snapshotIndex) : appliedIndex
        guard mayMakeSnapshot, index > snapshotIndex || isSnapshotNeeded,
            let term = core.term(at: index)
        else { return }
        isMakingSnapshot = true
        byteCountSinceSnapshot = 0
        replay.beginSnapshot()
        custody.beginSnapshot()
        snapshotNumbers.begun += 1
        snapshotMarks.append((index, appliedByteCount))
        ports.makeSnapshot(index: index, term: term)
    }

    /// Gives up a shard's entries through an index.
    func discardEntries(through index: RaftIndex, now: RaftInstant) {
        self.now = now
        discardableIndex = max(discardableIndex, index)
        if applying == nil { makeSnapshot() }
    }

    /// How far this node's snapshot is from covering an entry.
    package enum Coverage: Sendable {
        case covered
        /// A snapshot is being made or installed.
        case pending
        /// The entry hasn't been applied. Call `skip(to:from:now:)` with a peer's snapshot.
        case behind
    }

    /// Replaces the log through an entry by a snapshot, if possible. To be called until the entry is covered.
    ///
    /// A shard's snapshot has no content: the effect of the entries that it replaces is in its sender's root snapshot. So a node
    /// installs one only after its own root snapshot is as new as that.
    package func cover(_ index: RaftIndex, now: RaftInstant) -> Coverage {
        self.now = now
        if installing != nil { return .pending }
        if snapshotIndex >= index {
            // Earlier entries may link to what the shard is about to skip.
            cutLog(through: index)
            return .covered
        }
        guard appliedIndex >= index else { return .behind }
        if applying == nil { makeSnapshot() }
        return .pending
    }

    /// Installs a peer's snapshot instead of applying committed entries. Does nothing unless that is possible now.
    package func skip(to snapshot: SnapshotStore.Name, from peer: RaftNodeID, now: RaftInstant) {
        self.now = now
        guard installing == nil, applying == nil, snapshot.index > appliedIndex,
            snapshot.index <= core.commitIndex
        else { return }
        (installing, isSkippingToSnapshot) = (snapshot.index, true)
        ports.installSnapshot(from: peer, index: snapshot.index, term: snapshot.term)
    }

    /// The log continues after the snapshot, so its later entries stay.
    private func skipped(to index: RaftIndex) {
        appliedIndex = index
        snapshotIndex = max(snapshotIndex, index)
        byteCountSinceSnapshot = 0
        core.applied(through: index)
        // The skipped entries link to shard entries that this node may never have had.
        cutLog(through: index)
        proposals.covered(through: index)
        reads.complete(applied: appliedIndex, now: now)
        // An offer that the leader has made meanwhile was dropped.
        core.snapshotInstallFailed(now: now)
    }

    /// A snapshot of this node's state machine, of `byteCount` bytes, is durable: the log's prefix
    /// may go.
    package func snapshotMade(index: RaftIndex, byteCount: UInt64 = 0, now: RaftInstant) {
        snapshotByteCount = byteCount
        replay.finishSnapshot()
        snapshotNumbers.made = snapshotNumbers.begun
        cover(through: index, isCheckpoint: false, now: now)
    }

    /// A snapshot or a checkpoint now stands for the entries up to `index`.
    private func cover(through index: RaftIndex, isCheckpoint: Bool, now: RaftInstant) {
        self.now = now
        isMakingSnapshot = false
        snapshotRetryAt = nil
        spaceRecovery.noteSnapshot(lackedSpace: false)
        // Much may have been applied meanwhile, and nothing may follow. While a batch is being
        // applied, a capture would come behind it, under a lower index; then its end asks again.
        defer { if applying == nil { considerSnapshot() } }
        guard index >= snapshotIndex else { return }
        isSnapshotDamaged = false
        defer { core.setCheckpointed(isCheckpoint) }
        guard index > snapshotIndex else { return }
        snapshotIndex = index
        trimLog()
    }

    /// Discards the entries that were kept only until the shards had secured them.
    func secure(through indexes: [RaftIndex], now: RaftInstant) {
        self.now = now
        let before = custody.discardableIndex(in: members.shardPool)
        let isWaiting: Bool = snapshotNumbers.demanded > snapshotNumbers.begun
        guard custody.secure(through: indexes, isSnapshotWaiting: isWaiting),
            before < snapshotIndex, installing == nil
        else {
            return
        }
        trimLog()
    }

    /// Removes the entries before the newest snapshot that nobody needs.
    private func trimLog() {
        let needed = min(offeredIndices.min() ?? snapshotIndex, snapshotIndex)
        let secured =
            configuration.core.isWitness ? .max : custody.discardableIndex(in: members.shardPool)
        let through = min(trailingStart(of: snapshotIndex), needed, secured)
        snapshotMarks.removeAll { $0.index < needed }
        appliedMarks.removeAll { $0.index < through }
        cutLog(through: through)
    }

    /// Removes the log's entries up to `index`, which the newest snapshot covers.
    private func cutLog(through index: RaftIndex) {
        guard index >= core.firstIndex, let term = core.term(at: index) else {
            return core.compact(through: core.firstIndex - 1, snapshotIndex: snapshotIndex)
        }
        core.compact(through: index, snapshotIndex: snapshotIndex)
        ports.write(
            RaftLogWrite(
                sequence: 0, truncateFrom: nil, entries: [], hardState: nil,
                compactThrough: RaftTermRun(firstIndex: index, term: term)))
    }

    /// A witness may hear only after a snapshot that nobody needs the entries before it.
    func cutReleasedLog() {
        guard configuration.core.isWitness, core.releasedIndex >= snapshotIndex,
            core.firstIndex <= snapshotIndex, installing == nil
        else { return }
        cutLog(through: snapshotIndex)
    }

    /// The snapshots that members may be installing, while the log behind each isn't too large.
    package var offeredIndices: [RaftIndex] {
        let byteCountMax = max(configuration.offeredByteCountMax, 2 * snapshotByteCount)
        return core.offeredSnapshotIndices.filter { offered in
            // A snapshot without a mark is older than this process.
            let mark = snapshotMarks.first { $0.index == offered }?.appliedByteCount ?? 0
            return appliedByteCount - mark <= byteCountMax
        }
    }

    /// The snapshot couldn't be made; it is tried again after a while, with the next apply.
    package func snapshotFailed(cause: (any Error)? = nil, now: RaftInstant) {
        self.now = now
        isMakingSnapshot = false
        // Entries must not wait for attempts that keep failing.
        replay = ReplayWindow()
        spaceRecovery.noteSnapshot(lackedSpace: RaftError.isLackOfSpace(cause))
        // What is in the way, such as a full disk, doesn't go by itself in a moment.
        snapshotRetryAt = now.advanced(by: configuration.core.electionTimeout * 4)
    }

    /// A leader's snapshot is durable here and the state machine restored from it.
    ///
    /// - Parameter members: who belongs to the group by then, as the snapshot says.
    package func snapshotInstalled(
        index: RaftIndex, term: RaftTerm, members: RaftMembers? = nil, now: RaftInstant
    ) {
        self.now = now
        guard installing != nil else { return }
        let isSkipping = isSkippingToSnapshot
        (installing, isSkippingToSnapshot) = (nil, false)
        guard index > appliedIndex else { return core.snapshotInstallFailed(now: now) }
        links.load([])
        replay = ReplayWindow()
        custody.forgetMisses(of: custody.missedShards)
        if applying == nil { applyWaitsSince = nil }
        noteStall()
        if isSkipping { return skipped(to: index) }
        appliedIndex = index
        snapshotIndex = max(snapshotIndex, index)
        core.snapshotInstalled(
            index: index, term: term,
            membership: members.map {
                RaftMembershipEntry(index: index, membership: $0.membership)
            }, now: now)
        memberEntries =
            members.map { [MembersEntry(index: index, members: $0)] }
            ?? Array(memberEntries.prefix(1))
        let isEmpty = core.lastIndex == index
        if isEmpty { tail.reset(after: index) }
        ports.write(
            RaftLogWrite(
                sequence: 0, truncateFrom: isEmpty ? index + 1 : nil, entries: [], hardState: nil,
                compactThrough: RaftTermRun(firstIndex: index, term: term)))
        proposals.covered(through: index)
        reads.complete(applied: appliedIndex, now: now)
    }

    /// A node that waits for a snapshot appends nothing, so its log wouldn't notice that the disk is full.
    package func noteInstallError(_ error: any Error, index: RaftIndex) {
        if RaftError.isLackOfSpace(error) { oversizedSnapshotIndex = index }
    }

    package func snapshotInstallFailed(now: RaftInstant) {
        self.now = now
        guard installing != nil else { return }
        (installing, isSkippingToSnapshot) = (nil, false)
        core.snapshotInstallFailed(now: now)
    }

    // MARK: Checkpoints

    /// No crash can take the effect of the entries up to `index` from the state machine.
    package func stateIsDurable(through index: RaftIndex, now: RaftInstant) {
        self.now = now
        durableIndex = index
        considerCheckpoint()
    }

    private func considerCheckpoint() {
        guard durableIndex > snapshotIndex, durableIndex <= appliedIndex,
            isSnapshotDue(at: durableIndex), mayMakeSnapshot, !core.needsSnapshot,
            // Who the members were before an entry that is applied isn't known any more.
            !memberEntries.contains(where: { $0.index > durableIndex && $0.index <= appliedIndex }),
            let term = core.term(at: durableIndex)
        else { return }
        isMakingSnapshot = true
        byteCountSinceSnapshot = 0
        ports.makeCheckpoint(
            RaftCheckpoint(
                name: SnapshotStore.Name(index: durableIndex, term: term), members: appliedMembers))
    }

    /// A checkpoint is durable: the log's prefix may go, and so may older snapshots but those at `offeredIndices`.
    package func checkpointMade(index: RaftIndex, now: RaftInstant) {
        cover(through: index, isCheckpoint: true, now: now)
    }
}
