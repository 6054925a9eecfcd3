internal import Foundation

/// A text file, decompressed and decoded to UTF-8. Offsets refer to the decoded text.
struct TextFile: Sendable {
    /// Complete records of the text.
    final class Chunk: @unchecked Sendable {
        // Sendable: the memory is not modified once the chunk is handed to a task.
        fileprivate let memory: UnsafeMutableRawBufferPointer
        fileprivate var count = 0
        let offset: Int

        var bytes: Bytes { Bytes(rebasing: memory[..<count]) }

        /// Whether a record may be too long for a table.
        var hasLongRecord: Bool { count > 2 * TextFile.chunkByteCount }

        fileprivate init(capacity: Int, offset: Int) {
            memory = .allocate(byteCount: capacity, alignment: 8)
            self.offset = offset
        }

        deinit { memory.deallocate() }
    }

    static let chunkByteCount = 4 << 20
    static let recordByteCountMax = 256 << 20

    let file: InputFile
    let compression: FileCompression?
    let encoding: TextEncoding

    var name: String { file.name }

    func stream() throws -> any ByteStream {
        try encoding.decoding(file.bytes(compression))
    }

    /// The first bytes, and the offset at which the text begins after a byte-order mark.
    func head(byteCount: Int) throws -> (bytes: [UInt8], start: Int) {
        let bytes = try locating { try stream().prefix(byteCount) }
        return (bytes, bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0)
    }

    /// `name, line 7`. A request's body is often one long line, so its places also have the byte within the line.
    func place(of offset: Int) -> String {
        let (line, byte) = location(of: offset)
        return "\(name), line \(line)" + (file.memory != nil && byte > 1 ? ", byte \(byte)" : "")
    }

    func line(of offset: Int) -> Int { location(of: offset).line }

    /// Counting lines takes another pass, so it is done only for messages.
    private func location(of offset: Int) -> (line: Int, byte: Int) {
        var (line, column, position, previous) = (1, 1, 0, UInt8(0))
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 16, alignment: 8)
        defer { buffer.deallocate() }
        let stream = try? stream()
        while position < offset, let count = try? stream?.read(into: buffer), count > 0 {
            for byte in buffer[..<min(count, offset - position)] {
                if byte == 0x0D || byte == 0x0A && previous != 0x0D { line += 1 }
                column = byte == 0x0D || byte == 0x0A ? 1 : column + 1
                previous = byte
            }
            position += count
        }
        return (line, column)
    }

    func error(_ flaw: TextFlaw) -> FileError {
        FileError("\(place(of: flaw.offset)): \(flaw.message)")
    }

    /// Runs `body`, and adds the file and the line to a `TextFlaw` that it throws.
    func locating<Result>(_ body: () throws -> Result) throws -> Result {
        do { return try body() } catch let flaw as TextFlaw { throw error(flaw) }
    }

    /// Divides the text into chunks, processes them on all cores, and delivers the results in order.
    ///
    /// - Parameters:
    ///   - recordsEnd: the length of the complete records with which some bytes begin. Its arguments are the bytes,
    ///     their offset, and whether the text ends with them, in which case it must not return 0.
    func process<Result: Sendable>(
        from start: Int, chunkByteCount: Int = TextFile.chunkByteCount,
        recordsEnd: (Bytes, Int, Bool) throws -> Int,
        transform: @escaping @Sendable (Chunk) throws -> Result,
        deliver: (Result) async throws -> Void
    ) async throws {
        let taskCountMax = min(ProcessInfo.processInfo.activeProcessorCount, 8) + 1
        // Most bodies are smaller than a file's chunk, and their senders wait, so they are divided further.
        let chunkByteCount = min(
            chunkByteCount, file.memory.map { max($0.count / 8, 64 << 10) } ?? .max)
        var tasks: [Task<Result, any Error>] = []
        do {
            let stream = try stream()
            _ = try stream.prefix(start)
            var (rest, offset, isEnd) = ([UInt8](), start, false)
            var capacity = min(chunkByteCount, file.memory.map { $0.count + 1 } ?? .max)
            while !isEnd || !rest.isEmpty {
                let chunk = Chunk(capacity: max(capacity, rest.count + 1), offset: offset)
                rest.withUnsafeBytes { chunk.memory.copyMemory(from: $0) }
                let free = UnsafeMutableRawBufferPointer(rebasing: chunk.memory[rest.count...])
                let filled = rest.count + (isEnd ? 0 : try stream.fill(free))
                isEnd = filled < chunk.memory.count
                guard filled > 0 else { break }
                chunk.count = try recordsEnd(
                    Bytes(rebasing: chunk.memory[..<filled]), offset, isEnd)
                rest = Array(chunk.memory[chunk.count..<filled])
                offset += chunk.count
                capacity = chunk.count > 0 ? chunkByteCount : 2 * filled
                guard capacity <= Self.recordByteCountMax else {
                    // An earlier defect is the more likely cause.
                    for task in tasks { _ = try await task.value }
                    throw TextFlaw(
                        offset: offset,
                        message:
                            "the row doesn't end within 256 MiB; look for an unclosed quote or bracket"
                    )
                }
                if chunk.hasLongRecord {
                    // The parser lists the values of a whole record.
                    try ReadingResources.reserve(chunk.bytes.count { $0 == 0x2C }, times: 64)
                }
                if chunk.count > 0 {
                    let executor = ReadingResources.current?.executor
                    tasks.append(Task(executorPreference: executor) { try transform(chunk) })
                }
                if tasks.count >= taskCountMax { try await deliver(tasks.removeFirst().value) }
            }
            for task in tasks { try await deliver(task.value) }
            if file.memory == nil { _ = try file.open() }
        } catch let flaw as TextFlaw {
            throw error(flaw)
        }
    }
}
