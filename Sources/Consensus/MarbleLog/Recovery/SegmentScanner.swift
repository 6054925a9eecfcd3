import MarbleEnvironment

/// Goes through the bytes of one segment, batch by batch, and tells an unfinished write from damage.
struct SegmentScanner {
    /// A record and the offset of its header.
    struct Place {
        var record: LogRecord
        var offset: Int
    }

    private let source: SegmentBytes
    private let bytes: UnsafeRawBufferPointer
    /// Through which entry each group's payloads aren't read.
    private let covered: [UInt64: UInt64]
    private let path: String
    private let salt: UInt32
    private let header: SegmentHeader
    /// The next segment's header, which says where this segment ended and with which chain value; nil for
    /// the last segment.
    private let next: SegmentHeader?

    private(set) var offset: Int
    private(set) var sequence: UInt64
    private(set) var chain: UInt32
    /// Bytes after `offset` that an unfinished write left.
    private(set) var tornByteCount = 0
    /// The records of the last batch.
    private(set) var records: [Place] = []

    /// - Parameter covered: for each group, the last entry whose payload needn't be checked. It counts only for a
    ///   segment that has a successor, whose head shows what the records of this one have led to.
    init(
        _ source: SegmentBytes, path: String, header: SegmentHeader, next: SegmentHeader?,
        covered: [UInt64: UInt64]
    ) throws(LogError) {
        self.source = source
        bytes = source.bytes
        self.covered = next == nil ? [:] : covered
        self.path = path
        self.header = header
        self.next = next
        salt = LogFormat.salt(identity: header.identity, segment: header.number)
        offset = LogFormat.segmentHeaderByteCount
        sequence = header.firstSequence
        chain = header.chainSeed
        // What lies behind the end of the last segment is looked at, too.
        guard next == nil else { return }
        do { try source.load(0..<source.count) } catch { throw LogError(error) }
    }

    /// Why the bytes at `offset` aren't the next batch.
    private struct Fault: Error {
        var offset: Int
        var record: LogRecord.Fault
        /// They can't be read.
        var cause: FileSystemError?
    }

    /// Where the next batch's records lie, which are now in `records`, all of them checked; nil at the segment's end.
    mutating func nextBatch() throws(LogError) -> Range<Int>? {
        if let next, UInt64(offset) == next.previousEnd {
            try checkEnd(next)
            return nil
        }
        do {
            let batch = try checkedBatch()
            offset = batch.records.upperBound
            chain = batch.chain
            sequence += 1
            return batch.records
        } catch {
            if let cause = error.cause { throw LogError(cause) }
            guard next == nil, UInt64(offset) >= header.sealedByteCount,
                !laterBatchExists(after: offset)
            else {
                throw .damaged(
                    path, at: error.offset, error.record.reason, group: error.record.group,
                    index: error.record.index)
            }
            tornByteCount = endOfContent() - offset
            return nil
        }
    }

    private func checkEnd(_ next: SegmentHeader) throws(LogError) {
        guard next.chainSeed == chain, next.firstSequence == sequence else {
            throw .damaged(
                path, at: offset, "the next segment doesn't continue from the end of this segment")
        }
        do { try source.load(offset..<bytes.count) } catch { throw LogError(error) }
        let end = endOfContent()
        guard end == offset else {
            throw .damaged(path, at: end - 1, "there are bytes after the end of the segment")
        }
    }

    private mutating func checkedBatch() throws(Fault) -> (records: Range<Int>, chain: UInt32) {
        func fault(_ reason: String, at place: Int? = nil) -> Fault {
            Fault(offset: place ?? offset, record: LogRecord.Fault(reason: reason))
        }
        try load(offset, LogFormat.batchHeaderByteCount)
        guard let batch = BatchHeader.decode(bytes, at: offset, salt: salt) else {
            throw fault("there is no valid batch header")
        }
        guard batch.sequence == sequence, batch.previousChain == chain else {
            throw fault("found batch \(batch.sequence) where batch \(sequence) was expected")
        }
        let start = offset + LogFormat.batchHeaderByteCount
        guard batch.byteCount <= UInt64(bytes.count - start) else {
            throw fault("a batch claims \(batch.byteCount) bytes, more than the file has")
        }
        let end = start + Int(batch.byteCount)
        var chain = chain
        var position = start
        records.removeAll(keepingCapacity: true)
        while position < end {
            let record = try checkedRecord(at: position, end: end)
            chain = CRC32C.checksum(of: bytes.word32(position + 4), continuing: chain)
            guard bytes.word32(position) == chain else {
                throw fault("a record doesn't follow the one before", at: position)
            }
            records.append(Place(record: record, offset: position))
            position += record.byteCount
        }
        guard chain == batch.chain, records.count == Int(batch.recordCount) else {
            throw fault("the records don't match the batch's header")
        }
        return (start..<end, chain)
    }

    /// The record at `position`. Of an entry that is covered only the header is read: the chain ties it to its
    /// neighbours, and the next segment's head says what index and term it must have. Its payload is checked by
    /// whoever reads it.
    private func checkedRecord(at position: Int, end: Int) throws(Fault) -> LogRecord {
        try load(position, LogFormat.recordHeaderByteCount)
        if !covered.isEmpty, let header = try? LogRecord.header(bytes, at: position, end: end),
            header.isEntry, let last = covered[header.group], header.index <= last
        {
            return header
        }
        // Whatever the header claims, the batch ends at `end`.
        if end - position >= LogFormat.recordHeaderByteCount {
            let payloadByteCount = LogFormat.padded(Int(bytes.word32(position + 8)))
            try load(
                position,
                min(LogFormat.recordHeaderByteCount + payloadByteCount, end - position))
        }
        do { return try LogRecord.decode(bytes, at: position, end: end) } catch {
            throw Fault(offset: position, record: error)
        }
    }

    private func load(_ start: Int, _ byteCount: Int) throws(Fault) {
        do { try source.load(start..<start + byteCount) } catch {
            throw Fault(offset: start, record: LogRecord.Fault(reason: ""), cause: error)
        }
    }

    /// Whether a valid header of a later batch follows. A batch is written only after the one before is
    /// durable, so such a header proves that the invalid bytes at `offset` were durable once.
    private func laterBatchExists(after offset: Int) -> Bool {
        var place = offset + 8
        while place <= bytes.count - LogFormat.batchHeaderByteCount {
            if bytes.word32(place + 4) == LogFormat.batchMagic,
                let batch = BatchHeader.decode(bytes, at: place, salt: salt),
                batch.sequence > sequence
            {
                return true
            }
            place += 8
        }
        return false
    }

    /// The offset after the last byte that isn't zero; at least `offset`.
    private func endOfContent() -> Int {
        var end = bytes.count
        while end - 8 >= offset, bytes.word64(end - 8) == 0 { end -= 8 }
        while end > offset, bytes[end - 1] == 0 { end -= 1 }
        return end
    }
}
