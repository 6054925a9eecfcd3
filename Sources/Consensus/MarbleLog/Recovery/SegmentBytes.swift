internal import MarbleEnvironment

/// The bytes of one segment after the other, in memory at the offsets that they have in the file. They are read from
/// the file as far as they are asked for.
final class SegmentBytes {
    private var memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private var file: (any File)?
    /// The size of the file.
    private(set) var count = 0
    /// What was read last, without gaps.
    private var loaded = 0..<0

    /// Less isn't read at once: so the headers of small records take few calls, and the payloads of large ones stay
    /// unread.
    private static let windowByteCount = 64 << 10

    deinit { memory.deallocate() }

    /// Goes on to another file. What was in memory before may not be used any more.
    func open(_ path: String, in fileSystem: any FileSystem) throws(FileSystemError) {
        let next = try fileSystem.open(path, .readOnly)
        let byteCount = try next.byteCount()
        guard byteCount <= LogFormat.segmentByteCountLimit else {
            throw FileSystemError(
                .tooLarge, .read, path, reason: "\(byteCount) bytes exceed the size of a segment")
        }
        file?.close()
        file = next
        count = Int(byteCount)
        loaded = 0..<0
        guard count > memory.count else { return }
        memory.deallocate()
        memory = .allocate(byteCount: count, alignment: 8)
    }

    func close() {
        file?.close()
        file = nil
    }

    /// The whole file's place in memory. Only what was loaded may be looked at.
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: memory[..<count]) }

    /// Makes sure that a part is in memory, cut off at the end of the file.
    func load(_ part: Range<Int>) throws(FileSystemError) {
        let part = part.clamped(to: 0..<count)
        guard !part.isEmpty,
            part.lowerBound < loaded.lowerBound || part.upperBound > loaded.upperBound
        else { return }
        let isContinued = loaded.contains(part.lowerBound) || loaded.upperBound == part.lowerBound
        let start = isContinued ? loaded.upperBound : part.lowerBound
        let end = min(count, max(part.upperBound, start + Self.windowByteCount))
        let target = UnsafeMutableRawBufferPointer(rebasing: memory[start..<end])
        let readCount = try file?.read(into: target, at: UInt64(start)) ?? 0
        // The file has become shorter.
        if readCount < target.count {
            UnsafeMutableRawBufferPointer(rebasing: target[readCount...])
                .initializeMemory(as: UInt8.self, repeating: 0)
        }
        loaded = (isContinued ? loaded.lowerBound : start)..<end
    }
}
