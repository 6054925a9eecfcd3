import CMarbleLZ4
import CMarbleZstd
import NIOCore
import NIOHTTP2
import NIOPosix

/// A part of a stream's data, compressed independently of all other parts.
struct CompressedBlock {
    /// The sizes that a block may have before compression.
    static let byteCountRange = (1 << 10)...(128 << 10)
    /// The codec and the size, which precede the compressed bytes in a frame.
    static let prefixByteCount = 5

    let codec: FlightLinkCodec
    /// The size before compression.
    let byteCount: Int
    private(set) var bytes: ByteBuffer

    /// - Returns: `nil` if the result would exceed `byteCountMax`, or the codec has no memory.
    init?(compressing data: ByteBuffer, with codec: FlightLinkCodec, byteCountMax: Int) {
        self.codec = codec
        byteCount = data.readableBytes
        bytes = ByteBuffer()
        let written = bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: byteCountMax) {
            room in
            let output = UnsafeMutableRawBufferPointer(rebasing: room.prefix(byteCountMax))
            return data.withUnsafeReadableBytes { Codecs.current.compress($0, into: output, codec) }
        }
        guard written > 0 else { return nil }
    }

    /// Parses the payload of a frame. Allocates nothing.
    init(payload: ByteBuffer) throws(HTTP2ConnectionError) {
        bytes = payload
        guard let (number, size) = bytes.readMultipleIntegers(as: (UInt8, UInt32).self),
            let codec = FlightLinkCodec(rawValue: number)
        else { throw HTTP2ConnectionError(.protocolError, "compressed data has an unknown codec") }
        guard Self.byteCountRange.contains(Int(size)), bytes.readableBytes < size else {
            throw HTTP2ConnectionError(
                .frameSizeError,
                "\(bytes.readableBytes) compressed bytes declare a size of \(size); the size must be "
                    + "larger, and from \(Self.byteCountRange.lowerBound) to "
                    + "\(Self.byteCountRange.upperBound)")
        }
        self.codec = codec
        byteCount = Int(size)
    }

    /// The block in memory of its own, which does not retain the buffer that it was read into.
    var copy: CompressedBlock {
        var copy = self
        copy.bytes = ByteBuffer(buffer: bytes)
        return copy
    }

    /// - Returns: `nil` if the bytes are corrupt, or do not have the declared size.
    func decompressed() -> ByteBuffer? {
        var data = ByteBufferAllocator().buffer(capacity: byteCount)
        let written = data.writeWithUnsafeMutableBytes(minimumWritableBytes: byteCount) { room in
            let output = UnsafeMutableRawBufferPointer(rebasing: room.prefix(byteCount))
            return bytes.withUnsafeReadableBytes {
                Codecs.current.decompress($0, into: output, codec)
            }
        }
        return written == byteCount ? data : nil
    }
}

/// The codecs' working memory. All connections of a thread share it, so that a connection costs none.
private final class Codecs {
    private static let zstdLevel: CInt = 1
    private nonisolated(unsafe) static let ofThread = ThreadSpecificVariable<Codecs>()

    static var current: Codecs {
        if let codecs = ofThread.currentValue { return codecs }
        let codecs = Codecs()
        ofThread.currentValue = codecs
        return codecs
    }

    private let compressor = ZSTD_createCCtx()
    private let decompressor = ZSTD_createDCtx()

    deinit {
        ZSTD_freeCCtx(compressor)
        ZSTD_freeDCtx(decompressor)
    }

    /// - Returns: the bytes written; 0 if they do not fit.
    func compress(
        _ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer,
        _ codec: FlightLinkCodec
    ) -> Int {
        switch codec {
        case .lz4:
            return Int(
                LZ4_compress_default(
                    input.assumingMemoryBound(to: CChar.self).baseAddress,
                    output.assumingMemoryBound(to: CChar.self).baseAddress, CInt(input.count),
                    CInt(output.count)))
        case .zstd:
            guard let compressor else { return 0 }
            let result = ZSTD_compressCCtx(
                compressor, output.baseAddress, output.count, input.baseAddress, input.count,
                Self.zstdLevel)
            return ZSTD_isError(result) == 0 ? result : 0
        }
    }

    /// - Returns: the bytes written; 0 if the input is corrupt or the output does not fit.
    func decompress(
        _ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer,
        _ codec: FlightLinkCodec
    ) -> Int {
        switch codec {
        case .lz4:
            let result = LZ4_decompress_safe(
                input.assumingMemoryBound(to: CChar.self).baseAddress,
                output.assumingMemoryBound(to: CChar.self).baseAddress, CInt(input.count),
                CInt(output.count))
            return max(0, Int(result))
        case .zstd:
            // The library also decodes its legacy formats, for which it allocates a context each time.
            guard let decompressor, input.count >= 4,
                UInt32(littleEndian: input.loadUnaligned(as: UInt32.self)) == ZSTD_MAGICNUMBER,
                ZSTD_findFrameCompressedSize(input.baseAddress, input.count) == input.count
            else { return 0 }
            let result = ZSTD_decompressDCtx(
                decompressor, output.baseAddress, output.count, input.baseAddress, input.count)
            return ZSTD_isError(result) == 0 ? result : 0
        }
    }
}
