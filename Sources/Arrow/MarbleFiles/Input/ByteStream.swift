/// Bytes that are read once, in order.
protocol ByteStream: AnyObject {
    /// Reads at least one byte into a buffer that isn't empty; returns 0 at the end.
    func read(into buffer: UnsafeMutableRawBufferPointer) throws -> Int
}

extension ByteStream {
    /// Reads until the buffer is full or the stream ends.
    func fill(_ buffer: UnsafeMutableRawBufferPointer) throws -> Int {
        var count = 0
        while count < buffer.count {
            let added = try read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[count...]))
            guard added > 0 else { break }
            count += added
        }
        return count
    }

    func prefix(_ count: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            filled = try fill(
                UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: count))
        }
    }

    /// All blocks but the last have the same size, however the stream delivers its bytes.
    func forEachBlock(_ body: (Bytes) throws -> Void) throws {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 18, alignment: 8)
        defer { buffer.deallocate() }
        while case let count = try fill(buffer), count > 0 {
            try body(Bytes(rebasing: buffer[..<count]))
        }
    }
}

/// One step of a streaming decompressor or transcoder.
protocol ByteConverter: AnyObject {
    /// Converts as much as fits. Makes no progress if it needs more input.
    func convert(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer
    ) throws -> (consumed: Int, produced: Int)

    /// Throws if the input ended prematurely.
    func finish(unconsumedCount: Int) throws
}

/// The output of a converter.
final class ConvertedBytes: ByteStream {
    private let source: any ByteStream
    private let converter: any ByteConverter
    private var input: [UInt8] = []
    private var inputPosition = 0
    private let output = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 18, alignment: 8)
    private var unread = 0..<0

    init(_ source: any ByteStream, _ converter: any ByteConverter) {
        self.source = source
        self.converter = converter
    }

    deinit { output.deallocate() }

    func read(into buffer: UnsafeMutableRawBufferPointer) throws -> Int {
        while unread.isEmpty {
            let (consumed, produced) = try input[inputPosition...].withUnsafeBytes {
                try converter.convert($0, into: output)
            }
            inputPosition += consumed
            unread = 0..<produced
            guard consumed == 0, produced == 0 else { continue }
            let more = try source.prefix(1 << 16)
            guard !more.isEmpty else {
                try converter.finish(unconsumedCount: input.count - inputPosition)
                return 0
            }
            input = Array(input[inputPosition...]) + more
            inputPosition = 0
        }
        let taken = unread.prefix(buffer.count)
        buffer.copyMemory(from: Bytes(rebasing: output[taken]))
        unread = taken.upperBound..<unread.upperBound
        return taken.count
    }
}
