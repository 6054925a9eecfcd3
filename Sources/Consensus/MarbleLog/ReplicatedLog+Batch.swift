extension ReplicatedLog {
    /// Begins the batch that the next `sync` writes: in the last segment, or, when that is full
    /// and the next one's space is reserved, in a new one.
    ///
    /// It is decided here, before the first record, so that every record's place is known at once.
    func beginBatch(inNextSegment: Bool = false) {
        let current = segments[segments.count - 1]
        if inNextSegment || isLastSegmentFull, files.checkSpare(after: current.number) {
            openSegment(number: current.number + 1, previousEnd: current.byteCount)
        } else {
            bufferOffset = current.byteCount
        }
        openBatch()
    }

    /// Too little is left in the last segment to begin a batch there.
    var isLastSegmentFull: Bool {
        let segmentByteCount = configuration.segmentByteCount
        let room = min(256 << 10, segmentByteCount / 8)
        return segments[segments.count - 1].byteCount + room > segmentByteCount
    }

    /// Where in the last segment a record of so many bytes would end.
    func end(ofRecordOf byteCount: Int) -> Int {
        let start =
            batchStart == nil
            ? segments[segments.count - 1].byteCount + LogFormat.batchHeaderByteCount
            : bufferOffset + buffer.byteCount
        return start + byteCount
    }

    /// Makes sure that the next record, an entry, fits into reserved space. So the gathered batch can be
    /// written even on a full disk, with the terms and votes that were added after its entries.
    /// - Throws: `.noSpace`: the record must not be encoded. It may have space in the next batch.
    func makeRoom(forRecordOf byteCount: Int) throws(LogError) {
        if batchStart == nil {
            let mustRoll = isLastSegmentFull && files.hasSpare
            do throws(LogError) {
                if !mustRoll { return try lengthen(toHold: end(ofRecordOf: byteCount)) }
            } catch {
                guard error.code == .noSpace, files.hasSpare else { throw error }
            }
            beginBatch(inNextSegment: true)
        }
        try lengthen(toHold: end(ofRecordOf: byteCount))
    }

    /// Lengthens the last segment's file if entries up to `end` would leave too little of it for other
    /// records.
    private func lengthen(toHold end: Int) throws(LogError) {
        let position = segments.count - 1
        let needed = end + min(4096, configuration.segmentByteCount / 16)
        guard needed > segments[position].fileByteCount else { return }
        let byteCount = needed + configuration.segmentByteCount / 64
        do {
            try files.lengthen(to: byteCount, isOpeningSegment: isOpeningSegment)
        } catch {
            throw error.code == .noSpace ? error : poison(error)
        }
        segments[position].fileByteCount = byteCount
    }

    /// Encodes the head of a new segment: its header, and the state of every group as it is now,
    /// so that nothing before this segment is needed but the entries themselves.
    func openSegment(number: UInt64, previousEnd: Int) {
        segments.append(
            Segment(number: number, byteCount: 0, fileByteCount: configuration.segmentByteCount))
        isOpeningSegment = true
        bufferOffset = 0
        salt = LogFormat.salt(identity: configuration.identity, segment: number)
        openingHeader = SegmentHeader(
            number: number, identity: configuration.identity, firstSequence: sequence,
            previousEnd: UInt64(previousEnd), chainSeed: chain, sealedByteCount: 0)
        _ = buffer.extend(by: LogFormat.segmentHeaderByteCount)
        openBatch()
        for group in groupNumbers {
            guard let state = groups[group]?.state else { continue }
            let (record, payload) = state.record(group: group)
            payload.withUnsafeBytes { bytes in
                let target = buffer.extend(by: record.byteCount)
                record.encode(to: target, payload: bytes, chain: &chain)
            }
            batchRecordCount += 1
        }
        finishBatch()
        sequence += 1
    }

    func openBatch() {
        batchStart = buffer.byteCount
        batchRecordCount = 0
        batchPreviousChain = chain
        _ = buffer.extend(by: LogFormat.batchHeaderByteCount)
    }

    /// Writes the batch's header into the buffer. It is called again when records are added afterwards.
    func finishBatch() {
        guard let batchStart else { return }
        let header = BatchHeader(
            sequence: sequence, offset: UInt64(bufferOffset + batchStart),
            byteCount: UInt64(buffer.byteCount - batchStart - LogFormat.batchHeaderByteCount),
            recordCount: batchRecordCount, previousChain: batchPreviousChain, chain: chain)
        header.encode(to: buffer.start + batchStart, salt: salt)
    }
}
