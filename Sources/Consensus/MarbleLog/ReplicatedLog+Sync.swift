internal import MarbleEnvironment

extension ReplicatedLog {
    /// Makes all changes since the last `sync` durable, with one write and one sync; does nothing
    /// when there are none. Then removes segments that nobody needs.
    /// - Throws: `.noSpace` when the disk is full: what was gathered stays gathered (and readable),
    ///   nothing of it is durable, and `sync` may be called again. Any other error poisons the log.
    package func sync() throws(LogError) {
        try checkUsable()
        guard batchStart != nil else { return }
        try writeBatch()
        try removeDeadSegments()
        files.maintainSpare()
        try stageCopies()
    }

    /// Tries again to reserve the next segment, while `isSpaceLow`.
    /// - Throws: `.noSpace`, or what else is in the way.
    package func reserveSpace() throws(LogError) {
        try checkUsable()
        try files.makeSpare()
    }

    /// Makes what was gathered durable, and marks the end, so that later damage to the last batch
    /// can't be taken for an unfinished write. Closes all files and gives the lock back.
    package func close() throws(LogError) {
        if failure?.code == .closed { return }
        defer {
            files.closeAll()
            lock.release()
            failure = LogError(.closed, "the log in \(configuration.directory) is closed")
        }
        try checkUsable()
        if batchStart != nil { try writeBatch() }
        beginBatch()
        try writeBatch()
        try noteEnd()
    }

    /// Notes how far the log reaches, but for its last batch, which recovery may cut off. A full disk leaves the older note.
    func noteEnd() throws(LogError) {
        do {
            try files.note(LogEnd(segments[segments.count - 1], sequence: sequence - 1))
        } catch {
            guard error.code == .noSpace else { throw poison(error) }
        }
    }

    /// Throws `.damaged` if a segment was removed while the log is open: what is written to it then is gone with the
    /// process.
    package func checkFiles() throws(LogError) {
        try checkUsable()
        for segment in segments.dropLast(isOpeningSegment ? 1 : 0) {
            let path = files.path(segment.number)
            guard (try? fileSystem.exists(path)) != false else {
                throw .damaged(path, at: 0, "the file is missing")
            }
        }
    }

    func writeBatch() throws(LogError) {
        finishBatch()
        if var header = openingHeader {
            header.sealedByteCount = UInt64(buffer.byteCount)
            header.encode(to: buffer.start)
        }
        let position = segments.count - 1
        let end = bufferOffset + buffer.byteCount
        let file = files.writable(through: end, isOpeningSegment: isOpeningSegment)
        do {
            if end > segments[position].fileByteCount {
                try file.preallocate(byteCount: UInt64(end))
                segments[position].fileByteCount = end
            }
            try file.write(buffer.bytes, at: UInt64(bufferOffset))
        } catch {
            // Nothing was synced since the last success, so nothing that counts can be lost, and
            // the same bytes go to the same place with the next try.
            let failure = LogError(error)
            throw failure.code == .noSpace ? failure : poison(failure)
        }
        do { try file.sync() } catch {
            throw poison(LogError(.ioFailure, "log: \(error.message)", cause: error))
        }
        if isOpeningSegment {
            do { try files.adoptSpare(as: segments[position].number) } catch { throw poison(error) }
        }
        segments[position].byteCount = end
        files.synced(through: end)
        syncCount += 1
        writtenByteCount += UInt64(buffer.byteCount)
        sequence += 1
        let hasOpenedSegment = isOpeningSegment
        isOpeningSegment = false
        openingHeader = nil
        batchStart = nil
        buffer.removeAll()
        if hasOpenedSegment { try noteEnd() }
    }

    /// Everything is durable here, so a segment without live entries isn't needed any more: terms, votes
    /// and bases are at the head of the segments after it.
    private func removeDeadSegments() throws(LogError) {
        while segments.count > 1, segments[0].liveCount == 0 {
            do { try files.remove(segments[0].number) } catch { throw poison(error) }
            segments.removeFirst()
        }
    }

    /// Segments are removed oldest first, so entries of idle groups would keep every later one. Once more
    /// than half of the closed segments is garbage, the oldest one's entries are therefore appended again,
    /// a part with each `sync`. Every cycle through the log copies at most what is live and frees as much,
    /// so the log stays below twice its live entries and three segments, and copying below one byte for
    /// each byte appended.
    private func stageCopies() throws(LogError) {
        guard mustCopyForward else { return }
        do { try copyFromOldestSegment() } catch {
            // Copies can wait for space.
            guard error.code == .noSpace else { throw poison(error) }
        }
    }

    private func copyFromOldestSegment() throws(LogError) {
        let oldest = UInt32(truncatingIfNeeded: segments[0].number)
        var budget = max(configuration.segmentByteCount / 16, 4096)
        for number in groupNumbers where budget > 0 {
            guard let log = groups[number] else { continue }
            try log.forEachEntry(in: oldest) { (index) throws(LogError) in
                budget -= try copyForward(log, index)
                return budget > 0
            }
        }
    }

    /// Takes one step toward removing a damaged segment and its predecessors: closes it, or copies some entries forward. Syncs.
    ///
    /// - Returns: whether the segment is gone.
    /// - Throws: if a live entry is unreadable, or the disk is full. The log stays usable then.
    package func evacuate(through number: UInt64) throws(LogError) -> Bool {
        try checkUsable()
        evacuatedNumber = max(evacuatedNumber, number)
        // Without a spare, the disk would count as full.
        defer { if failure == nil { try? files.makeSpare() } }
        if batchStart != nil { try writeBatch() }
        try removeDeadSegments()
        guard segments[0].number <= number else { return true }
        try files.makeSpare()
        if segments[segments.count - 1].number <= number {
            beginBatch(inNextSegment: true)
        } else {
            try copyFromOldestSegment()
        }
        if batchStart != nil { try writeBatch() }
        return false
    }

    private var mustCopyForward: Bool {
        guard segments.count > 2, files.hasSpare else { return false }
        let closedByteCount = segments.dropLast().reduce(0) { $0 + $1.byteCount }
        let liveByteCount = segments.reduce(0) { $0 + $1.liveByteCount }
        return closedByteCount > 2 * liveByteCount + 2 * configuration.segmentByteCount
            && segments[0].number > evacuatedNumber
    }

    /// Whether the next `sync` would be a write and a sync in the last segment, and nothing else:
    /// no segment is opened, removed or copied, no space is sought.
    package var isSyncShort: Bool {
        guard failure == nil, files.hasSpare, !isOpeningSegment, !isLastSegmentFull else {
            return false
        }
        return (segments.count == 1 || segments[0].liveCount > 0) && !mustCopyForward
    }

    private func copyForward(_ log: GroupLog, _ index: UInt64) throws(LogError) -> Int {
        let before = log.location(at: index)
        try makeRoom(forRecordOf: before.recordByteCount)
        try withRecord(log, index) { record, payload in
            var copy = record
            copy.type = .copiedEntry
            let location = encode(copy, payload)
            log.move(index, to: location)
            drop(before)
            segments[segments.count - 1].add(location)
        }
        copiedEntryCount += 1
        return before.recordByteCount
    }
}
