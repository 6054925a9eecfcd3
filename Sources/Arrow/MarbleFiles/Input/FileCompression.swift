internal import CMarbleZlib
internal import CMarbleZstd

/// The compression of a whole file.
enum FileCompression: String, Sendable {
    case gzip, zstd

    init?(extension name: String) {
        switch name {
        case "gz", "gzip": self = .gzip
        case "zst", "zstd": self = .zstd
        default: return nil
        }
    }

    init?(head: [UInt8]) {
        if head.starts(with: [0x1F, 0x8B]) {
            self = .gzip
        } else if head.starts(with: [0x28, 0xB5, 0x2F, 0xFD])
            || head.starts(with: [0x50, 0x2A, 0x4D, 0x18])
        {
            self = .zstd
        } else {
            return nil
        }
    }

    func decompressor(name: String) throws -> any ByteConverter {
        let damage = FileError(
            "\(name) is damaged or incomplete (\(rawValue) can't decompress it); copy it again")
        switch self {
        case .gzip: return try GzipDecompressor(damage: damage)
        case .zstd: return try ZstdDecompressor(damage: damage)
        }
    }

    /// One gzip member or zstd frame. Both formats define a file as a sequence of these (RFC 1952, 2.2; RFC 8878, 3).
    func compressed(_ bytes: Bytes) throws -> [UInt8] {
        let capacity = max(ZSTD_compressBound(bytes.count), bytes.count + bytes.count / 100 + 64)
        return try [UInt8](unsafeUninitializedCapacity: capacity) { output, count in
            switch self {
            case .zstd:
                let size = ZSTD_compress(
                    output.baseAddress, capacity, bytes.baseAddress, bytes.count, 3)
                guard ZSTD_isError(size) == 0 else { throw Self.failure }
                count = size
            case .gzip:
                let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
                stream.initialize(to: z_stream())
                defer { stream.deallocate() }
                let status = deflateInit2_(
                    stream, 6, Z_DEFLATED, gzipWindowBits, 8, Z_DEFAULT_STRATEGY, zlibVersion(),
                    Int32(MemoryLayout<z_stream>.size))
                guard status == Z_OK else { throw Self.failure }
                defer { deflateEnd(stream) }
                stream.pointee.use(bytes, UnsafeMutableRawBufferPointer(output))
                guard deflate(stream, Z_FINISH) == Z_STREAM_END else { throw Self.failure }
                count = Int(stream.pointee.total_out)
            }
        }
    }

    fileprivate static let failure = FileError("there is not enough memory for compression")
}

/// zlib's code for the largest window and a gzip header.
private let gzipWindowBits: Int32 = 15 + 16

extension z_stream {
    fileprivate mutating func use(_ input: Bytes, _ output: UnsafeMutableRawBufferPointer) {
        next_in = UnsafeMutablePointer(
            mutating: input.baseAddress?.assumingMemoryBound(to: UInt8.self))
        avail_in = UInt32(clamping: input.count)
        next_out = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        avail_out = UInt32(clamping: output.count)
    }
}

private final class GzipDecompressor: ByteConverter {
    private let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
    private let damage: FileError
    private var isInMember = false

    init(damage: FileError) throws {
        self.damage = damage
        stream.initialize(to: z_stream())
        let size = Int32(MemoryLayout<z_stream>.size)
        // A further 16 also accepts a zlib header, which HTTP calls deflate.
        guard inflateInit2_(stream, gzipWindowBits + 16, zlibVersion(), size) == Z_OK else {
            throw FileCompression.failure
        }
    }

    deinit {
        inflateEnd(stream)
        stream.deallocate()
    }

    func convert(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer
    ) throws -> (consumed: Int, produced: Int) {
        stream.pointee.use(input, output)
        switch inflate(stream, Z_NO_FLUSH) {
        case Z_OK: isInMember = true
        case Z_BUF_ERROR: break
        case Z_STREAM_END:
            isInMember = false
            inflateReset(stream)
        default: throw damage
        }
        return (
            input.count - Int(stream.pointee.avail_in), output.count - Int(stream.pointee.avail_out)
        )
    }

    func finish(unconsumedCount: Int) throws {
        if isInMember || unconsumedCount > 0 { throw damage }
    }
}

private final class ZstdDecompressor: ByteConverter {
    private let stream: OpaquePointer
    private let damage: FileError
    private var isInFrame = false

    init(damage: FileError) throws {
        guard let stream = ZSTD_createDStream() else { throw FileCompression.failure }
        self.stream = stream
        self.damage = damage
    }

    deinit { ZSTD_freeDStream(stream) }

    func convert(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer
    ) throws -> (consumed: Int, produced: Int) {
        var source = ZSTD_inBuffer(src: input.baseAddress, size: input.count, pos: 0)
        var target = ZSTD_outBuffer(dst: output.baseAddress, size: output.count, pos: 0)
        let result = ZSTD_decompressStream(stream, &target, &source)
        guard ZSTD_isError(result) == 0 else { throw damage }
        if source.pos > 0 || target.pos > 0 { isInFrame = result != 0 }
        return (source.pos, target.pos)
    }

    func finish(unconsumedCount: Int) throws {
        if isInFrame || unconsumedCount > 0 { throw damage }
    }
}
