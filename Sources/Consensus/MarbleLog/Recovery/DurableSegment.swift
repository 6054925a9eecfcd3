internal import MarbleEnvironment

/// The part of a segment that is durable and no longer changes, so that any thread can verify it while the log runs.
package struct DurableSegment: Sendable {
    package let number: UInt64
    package let byteCount: Int
    /// Whether its successor has a file.
    fileprivate let isClosed: Bool
    fileprivate let fileSystem: any FileSystem
    fileprivate let configuration: LogConfiguration

    /// Reads the segment from the disk, and compares all checksums. Blocking.
    ///
    /// - Throws: `.damaged`, also if the log has removed the segment meanwhile.
    package func verify() throws(LogError) {
        let path: String = FilePaths.join(configuration.directory, LogFormat.segmentName(number))
        let file: (any File)? = try? fileSystem.open(path, .readOnly)
        file?.evictFromCache(0..<UInt64(byteCount))
        defer { file?.evictFromCache(0..<UInt64(byteCount)) }
        do throws(LogError) { try scan(path) } catch {
            guard let cause = error.cause,
                cause.code == .notFound || cause.code == .io && cause.operation == .read
            else { throw error }
            throw .damaged(cause.path, at: 0, cause.reason)
        }
    }

    private func scan(_ path: String) throws(LogError) {
        let headers = LogRecoverer(fileSystem: fileSystem, configuration: configuration)
        let header: SegmentHeader = try headers.readHeader(number)
        // A stand-in for the successor keeps the scanner from taking damage for an unfinished write.
        var next: SegmentHeader = header
        next.previousEnd = UInt64(byteCount)
        if isClosed { next = try headers.readHeader(number + 1) }
        let source = SegmentBytes()
        do { try source.open(path, in: fileSystem) } catch { throw LogError(error) }
        defer { source.close() }
        var scanner = try SegmentScanner(
            source, path: path, header: header, next: next, covered: [:])
        while isClosed || scanner.offset < byteCount, try scanner.nextBatch() != nil {}
    }
}

extension ReplicatedLog {
    /// Oldest first; none once the log is closed or has failed.
    package var durableSegments: [DurableSegment] {
        guard failure == nil else { return [] }
        let named: ArraySlice<Segment> = segments.dropLast(isOpeningSegment ? 1 : 0)
        return named.map {
            DurableSegment(
                number: $0.number, byteCount: $0.byteCount,
                isClosed: $0.number != named.last?.number,
                fileSystem: fileSystem, configuration: configuration)
        }
    }
}
