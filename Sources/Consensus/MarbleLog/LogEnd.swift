internal import MarbleEnvironment

/// How far a log has reached at least, kept beside the segments: without it, a log whose end is gone looks like a
/// shorter one. It is the name of an empty file, which changes in one step and needs no space.
struct LogEnd: Equatable {
    /// The last segment's number, and the length of its file.
    var segment: UInt64
    var fileByteCount: UInt64
    /// All batches before this one were durable.
    var sequence: UInt64

    var name: String { "end-\(segment)-\(fileByteCount)-\(sequence)" }

    init(_ segment: Segment, sequence: UInt64) {
        self.segment = segment.number
        fileByteCount = UInt64(segment.fileByteCount)
        self.sequence = sequence
    }

    init?(name: String) {
        let numbers = name.split(separator: "-").compactMap { UInt64($0) }
        guard numbers.count == 3 else { return nil }
        (segment, fileByteCount, sequence) = (numbers[0], numbers[1], numbers[2])
        guard name == self.name else { return nil }
    }

    /// Throws `.damaged` if a log has been longer than it is. An empty one is a new one.
    func check(_ log: LogRecoverer.Result, directory: String) throws(LogError) {
        guard let last = log.segments.last, last.number <= segment else { return }
        let path = FilePaths.join(directory, LogFormat.segmentName(segment))
        guard last.number == segment else { throw .damaged(path, at: 0, "the file is missing") }
        // Where zeros follow the last batch, only zeros are gone.
        let endsWithZeros =
            log.summary.cutByteCount == 0
            && last.fileByteCount - last.byteCount >= LogFormat.batchHeaderByteCount
        guard last.fileByteCount >= fileByteCount || endsWithZeros else {
            throw .damaged(
                path, at: last.fileByteCount,
                "the file ends at this offset, but previously had \(fileByteCount) bytes")
        }
        guard log.sequence >= sequence else {
            throw .damaged(
                path, at: last.byteCount, "the log ends at this offset, but was previously longer")
        }
    }
}
