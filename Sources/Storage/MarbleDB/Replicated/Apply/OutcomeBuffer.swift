import NIOCore

/// Collects the outcomes of consecutive entries in one buffer, because its slices cost no allocation.
struct OutcomeBuffer {
    private(set) var count: Int = 0
    private var bytes: ByteBuffer
    /// The outcomes that don't have the size of a success, in ascending order.
    private var exceptions: [(position: Int, byteCount: Int)] = []

    init(expectedCount: Int) {
        bytes = ByteBufferAllocator().buffer(
            capacity: expectedCount * AppliedOutcome.fixedByteCount)
    }

    @inline(__always)
    mutating func append(_ outcome: AppliedOutcome) {
        let start: Int = bytes.writerIndex
        outcome.write(to: &bytes)
        let byteCount: Int = bytes.writerIndex - start
        if byteCount != AppliedOutcome.fixedByteCount { exceptions.append((count, byteCount)) }
        count += 1
    }

    /// Adds the outcome of an entry that is not a command.
    mutating func appendEmpty() {
        exceptions.append((count, 0))
        count += 1
    }

    /// Returns the bytes of each outcome.
    func slices() -> [ByteBuffer] {
        var rest: ByteBuffer = bytes
        var next: Int = 0
        return (0..<count).map { (position: Int) -> ByteBuffer in
            var byteCount: Int = AppliedOutcome.fixedByteCount
            if next < exceptions.count, exceptions[next].position == position {
                byteCount = exceptions[next].byteCount
                next += 1
            }
            return rest.readSlice(length: byteCount) ?? ByteBuffer()
        }
    }
}
