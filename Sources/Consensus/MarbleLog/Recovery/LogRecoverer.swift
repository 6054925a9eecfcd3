internal import MarbleEnvironment

/// Reads all segments of a log and checks them.
struct LogRecoverer {
    struct Result {
        var groups: [UInt64: GroupLog] = [:]
        var segments: [Segment] = []
        var sequence: UInt64 = 1
        var chain: UInt32 = 0
        /// The last batch, whose sync may have failed, and where it lies in the last segment.
        var lastBatch: (offset: Int, bytes: [UInt8]) = (0, [])
        var summary = LogRecovery(groups: [:], cutByteCount: 0, segmentCount: 0, entryCount: 0)
    }

    let fileSystem: any FileSystem
    let configuration: LogConfiguration
    /// For each group, the last entry whose payload needn't be checked now.
    private let covered: [UInt64: UInt64]
    private let source = SegmentBytes()

    init(
        fileSystem: any FileSystem, configuration: LogConfiguration,
        covered: [UInt64: UInt64] = [:]
    ) {
        self.fileSystem = fileSystem
        self.configuration = configuration
        self.covered = covered
    }

    /// - Parameters:
    ///   - numbers: the numbers of the existing segments, ascending.
    ///   - end: how far the log has reached, where that was noted.
    func recover(numbers: [UInt64], end: LogEnd?) throws(LogError) -> Result {
        var result = Result()
        guard let first = numbers.first else { return result }
        try checkNumbers(numbers)
        var replay = LogReplay()
        var header = try readHeader(first)
        for (position, number) in numbers.enumerated() {
            let isLast = position == numbers.count - 1
            let next = isLast ? nil : try readHeader(number + 1)
            try scan(number, header, next, &replay, &result)
            if let next { header = next }
        }
        try end?.check(result, directory: configuration.directory)
        result.groups = try replay.finish(firstPath: path(first))
        for (number, group) in result.groups {
            countLive(group, &result.segments)
            result.summary.groups[number] = group.state
            result.summary.entryCount += Int(group.state.entryCount)
        }
        result.summary.segmentCount = result.segments.count
        return result
    }

    private func path(_ number: UInt64) -> String {
        FilePaths.join(configuration.directory, LogFormat.segmentName(number))
    }

    private func checkNumbers(_ numbers: [UInt64]) throws(LogError) {
        for (before, number) in zip(numbers, numbers.dropFirst()) where number != before + 1 {
            throw .damaged(path(before + 1), at: 0, "the file is missing")
        }
        guard let first = numbers.first, let last = numbers.last, first > 0,
            last < UInt64(UInt32.max)
        else { throw .damaged(path(numbers.last ?? 0), at: 0, "no segment has this number") }
    }

    func readHeader(_ number: UInt64) throws(LogError) -> SegmentHeader {
        var bytes = [UInt8](repeating: 0, count: LogFormat.segmentHeaderByteCount)
        let count: Int
        do {
            let file = try fileSystem.open(path(number), .readOnly)
            defer { file.close() }
            count = try bytes.withUnsafeMutableBufferPointer {
                (buffer) throws(FileSystemError) in
                try file.read(into: UnsafeMutableRawBufferPointer(buffer), at: 0)
            }
        } catch {
            throw LogError(error)
        }
        return try bytes.withUnsafeBufferPointer { (buffer) throws(LogError) in
            try SegmentHeader.decode(
                UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<count]),
                path: path(number), number: number, identity: configuration.identity)
        }
    }

    private func scan(
        _ number: UInt64, _ header: SegmentHeader, _ next: SegmentHeader?,
        _ replay: inout LogReplay, _ result: inout Result
    ) throws(LogError) {
        do { try source.open(path(number), in: fileSystem) } catch { throw LogError(error) }
        defer { source.close() }
        var scanner = try SegmentScanner(
            source, path: path(number), header: header, next: next, covered: covered)
        var isHead = true
        var lastBatch = 0..<0
        while let batch = try scanner.nextBatch() {
            try apply(scanner.records, number, isHead: isHead, &replay)
            isHead = false
            lastBatch = batch.lowerBound - LogFormat.batchHeaderByteCount..<batch.upperBound
        }
        if next == nil {
            result.lastBatch = (lastBatch.lowerBound, Array(source.bytes[lastBatch]))
        }
        result.segments.append(
            Segment(number: number, byteCount: scanner.offset, fileByteCount: source.count))
        result.sequence = scanner.sequence
        result.chain = scanner.chain
        result.summary.cutByteCount = scanner.tornByteCount
    }

    private func apply(
        _ records: [SegmentScanner.Place], _ number: UInt64, isHead: Bool,
        _ replay: inout LogReplay
    ) throws(LogError) {
        for place in records {
            let (record, offset) = (place.record, place.offset)
            let start = offset + LogFormat.recordHeaderByteCount
            let payload = UnsafeRawBufferPointer(
                rebasing: source.bytes[start..<start + record.payloadByteCount])
            let location = EntryLocation(
                segment: UInt32(truncatingIfNeeded: number),
                byteCount: UInt32(truncatingIfNeeded: record.payloadByteCount),
                offset: UInt64(offset))
            do {
                try replay.apply(record, payload: payload, location: location, isHead: isHead)
            } catch {
                throw .damaged(
                    path(number), at: offset, error.reason, group: record.group,
                    index: record.index)
            }
        }
        guard isHead else { return }
        do { try replay.endHead() } catch {
            throw .damaged(path(number), at: records.first?.offset ?? 0, error.reason)
        }
    }

    private func countLive(_ group: GroupLog, _ segments: inout [Segment]) {
        guard let first = segments.first?.number, group.state.entryCount > 0 else { return }
        for index in group.state.baseIndex + 1...group.state.lastIndex {
            let location = group.location(at: index)
            segments[Int(UInt64(location.segment) - first)].add(location)
        }
    }
}
