/// Text that arrives in pieces, and is read a window at a time.
struct TextInput {
    /// Windows have as many bytes as a byte-order mark at least.
    static let byteCountMin = 3

    /// The first bytes that weren't taken, in one piece; behind them those of the queue.
    private var current = ArrowBuffer.empty
    private var queue = ArrowInputQueue()
    private var isFinished = false
    /// Fewer bytes than this were not enough for a row.
    private var wantedByteCount = 0
    private var isAtStart = true
    /// How many lines have been taken.
    private(set) var lineCount = 0

    private var byteCount: Int { current.count + queue.byteCount }

    mutating func append(_ bytes: ArrowBuffer) { queue.append(bytes) }

    mutating func finish() { isFinished = true }

    /// Whether no bytes come behind a window.
    func isEnd(_ window: UnsafeRawBufferPointer) -> Bool {
        isFinished && window.count == byteCount
    }

    /// The next bytes, about so many; nil if there aren't enough of them yet, or none any more.
    ///
    /// Throws if the text can't be UTF-8. A byte-order mark is taken away.
    mutating func window(_ byteCount: Int) throws(ArrowError) -> ArrowBuffer? {
        let wanted = max(byteCount, wantedByteCount)
        guard self.byteCount >= (isFinished ? 1 : wanted) else { return nil }
        if isAtStart {
            isAtStart = false
            let first = first(ArrowForeignFormat.byteCount)
            if let error = ArrowForeignFormat.errorForText(first: first) { throw error }
            if first.starts(with: [0xEF, 0xBB, 0xBF], at: 0) { drop(3) }
            return try window(byteCount)
        }
        return first(wanted)
    }

    /// The first bytes, so many or all that there are.
    private mutating func first(_ count: Int) -> ArrowBuffer {
        let count = min(count, byteCount)
        if count > current.count, let more = queue.take(count - current.count) {
            current = current.isEmpty ? more : Self.joined(current, more)
        }
        return current.slice(offset: 0, count: count)
    }

    private static func joined(_ first: ArrowBuffer, _ second: ArrowBuffer) -> ArrowBuffer {
        let memory = ArrowMemory(capacity: first.count + second.count)
        for part in [first, second] {
            part.withUnsafeBytes { bytes in
                if let base = bytes.baseAddress { memory.append(base, count: bytes.count) }
            }
        }
        return memory.buffer()
    }

    /// Forgets the first bytes.
    private mutating func drop(_ count: Int) {
        current = current.slice(offset: count, count: current.count - count)
    }

    /// Goes on behind the first bytes of a window. If that are none, the next window is larger.
    mutating func take(_ byteCount: Int, of window: ArrowBuffer) {
        wantedByteCount = byteCount == 0 ? window.count * 2 : 0
        lineCount += window.slice(offset: 0, count: byteCount).withUnsafeBytes {
            Self.lineEndCount($0)
        }
        drop(byteCount)
    }

    /// The number of the line, from 1 on, that a position in a window lies in.
    func line(_ position: Int, _ window: UnsafeRawBufferPointer) -> Int {
        lineCount + 1
            + Self.lineEndCount(
                UnsafeRawBufferPointer(rebasing: window[..<min(position, window.count)]))
    }

    /// Line feeds, or carriage returns where lines end with nothing else.
    private static func lineEndCount(_ bytes: UnsafeRawBufferPointer) -> Int {
        var (lineFeeds, returns) = (0, 0)
        for byte in bytes {
            lineFeeds += byte == 0x0A ? 1 : 0
            returns += byte == 0x0D ? 1 : 0
        }
        return lineFeeds > 0 ? lineFeeds : returns
    }
}

extension TextInput {
    /// The rows of a window, with flaws as errors that name the line.
    func scan(
        _ window: UnsafeRawBufferPointer, _ scanner: CSVScanner, rowCountMax: Int = .max
    ) throws(ArrowError) -> CSVBlock {
        do throws(CSVScanner.Flaw) {
            return try scanner.scan(window, isEnd: isEnd(window), rowCountMax: rowCountMax)
        } catch {
            throw ArrowError(.malformed, "line \(line(error.position, window)): \(error.message)")
        }
    }
}
